//! The columns of the node table: the text and the sort order of each. Pure.

use std::cmp::Ordering;

use quorate_api::wording::{duration, number, percent};
use quorate_api::{MemberHealth, NodeState};

use crate::dashboard::health::report::Report;
use crate::text::format;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Column {
    Node,
    Region,
    State,
    Address,
    Zone,
    Version,
    Uptime,
    Share,
    Keys,
    Disk,
    Raft,
}

impl Column {
    const ALL: [Self; 11] = [
        Self::Node,
        Self::Region,
        Self::State,
        Self::Address,
        Self::Zone,
        Self::Version,
        Self::Uptime,
        Self::Share,
        Self::Keys,
        Self::Disk,
        Self::Raft,
    ];

    /// Returns the columns for a cluster.
    pub(super) fn of(report: &Report) -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(|column| *column != Self::Region || !report.regions.is_empty())
    }

    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Node => "Node",
            Self::Region => "Region",
            Self::State => "State",
            Self::Address => "Address",
            Self::Zone => "Zone",
            Self::Version => "Version",
            Self::Uptime => "Uptime",
            Self::Share => "Data share",
            Self::Keys => "Keys",
            Self::Disk => "Disk used / free",
            Self::Raft => "Raft",
        }
    }

    pub(super) const fn is_numeric(self) -> bool {
        matches!(self, Self::Uptime | Self::Share | Self::Keys | Self::Disk)
    }
}

/// One node's row.
pub(super) struct Row<'a> {
    pub(super) name: &'a str,
    pub(super) member: &'a MemberHealth,
    pub(super) state: NodeState,
    region: Option<&'a str>,
    has_disk_warning: bool,
    /// True if the version needs its commit to tell it from that of other nodes.
    shows_commit: bool,
}

impl<'a> Row<'a> {
    pub(super) fn all(report: &'a Report) -> Vec<Self> {
        let mut builds = report.nodes.values().filter_map(MemberHealth::build);
        let shows_commit = builds.next().is_some_and(|first| builds.any(|other| other != first));
        let row = |(name, member): (&'a String, &'a MemberHealth)| Self {
            name,
            member,
            state: member.known_state(),
            region: report.region_of(name),
            has_disk_warning: report.has_disk_warning(name),
            shows_commit,
        };
        report.nodes.iter().map(row).collect()
    }

    /// Returns a cell's text; `None` if it is unknown.
    pub(super) fn text(&self, column: Column) -> Option<String> {
        let member = self.member;
        match column {
            Column::Node => Some(self.name.into()),
            Column::Region => self.region.map(String::from),
            Column::State => Some(match member.status_for_s.filter(|_| self.state.is_down()) {
                Some(seconds) if member.status_began_earlier => {
                    format!("{} for at least {}", self.state.label(), duration(seconds))
                }
                Some(seconds) => format!("{} for {}", self.state.label(), duration(seconds)),
                None => self.state.label().into(),
            }),
            Column::Address => Some(member.address.clone()),
            Column::Zone => member.zone.clone(),
            Column::Version if self.shows_commit => member.build(),
            Column::Version => member.version.clone(),
            Column::Uptime => member.uptime_s.map(duration),
            Column::Share => member.share_percent.map(percent),
            Column::Keys => member.storage().map(|storage| number(storage.keys)),
            Column::Disk => member.storage().map(|storage| match (&storage.durability, storage.free_bytes) {
                (None, _) => "in memory".into(),
                (_, free) => format!(
                    "{} / {}",
                    format::bytes(storage.bytes),
                    free.map_or_else(|| "unknown".into(), format::bytes)
                ),
            }),
            Column::Raft => member.raft_role.clone(),
        }
    }

    /// Returns true if a cell shows a problem.
    pub(super) fn is_problem(&self, column: Column) -> bool {
        match column {
            Column::State => self.state != NodeState::Alive,
            Column::Disk => self.has_disk_warning,
            _ => false,
        }
    }

    /// Returns true if some cell contains each word of the filter.
    pub(super) fn matches(&self, filter: &str) -> bool {
        let cells =
            [Column::Node, Column::Region, Column::State, Column::Address, Column::Zone, Column::Version, Column::Raft];
        let text =
            cells.into_iter().filter_map(|column| self.text(column)).collect::<Vec<_>>().join(" ").to_lowercase();
        filter.to_lowercase().split_whitespace().all(|word| text.contains(word))
    }

    /// Orders two rows by a column, and then by region and name. The state puts problems first, and the disk the fullest.
    pub(super) fn compare(&self, other: &Self, column: Column) -> Ordering {
        let amount = |row: &Self| match column {
            Column::State => Some(2 * row.state as u64 + u64::from(!row.is_problem(Column::Disk))),
            Column::Uptime => row.member.uptime_s,
            Column::Share => row.member.share_percent.map(|share| (share * 1e4) as u64),
            Column::Keys => row.member.storage().map(|storage| storage.keys),
            Column::Disk => row.member.storage().and_then(|storage| storage.free_bytes),
            Column::Raft => row
                .member
                .raft_role
                .as_ref()
                .map(|role| u64::from(!role.starts_with("leader")) + u64::from(role == "not a voter")),
            _ => None,
        };
        let text = |row: &Self| {
            row.text(column).filter(|_| column != Column::State && !column.is_numeric()).map(|text| natural(&text))
        };
        let key = |row: &Self| (amount(row), text(row), row.region, natural(row.name));
        key(self).cmp(&key(other))
    }
}

/// Returns a key that sorts `node-2` before `node-10`.
pub(super) fn natural(text: &str) -> Vec<(usize, Vec<u8>)> {
    let runs = text.as_bytes().chunk_by(|one, next| one.is_ascii_digit() == next.is_ascii_digit());
    runs.map(|run| (if run[0].is_ascii_digit() { run.len() } else { usize::MAX }, run.to_vec())).collect()
}
