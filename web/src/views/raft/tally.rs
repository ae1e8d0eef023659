//! Tallies against the majority: the votes of an election, and the members that have an entry.

use std::collections::BTreeMap;

use quorate_core::id::NodeId;
use quorate_core::view::{CampaignView, ContentView, EntryView, RaftMemberView, RaftRole, VoteDecision, WaitView};

use super::group::{Group, entry_label, refusals, supporters};
use super::layout::{LINE, TALLY};
use super::{layers, logs};
use crate::model::raft_log;
use crate::render::area::Area;
use crate::render::draw_list::{Align, Point, Shape, Style, Token};
use crate::render::text_box::fit;
use crate::text::format;
use crate::views::cluster::{badge, sign};
use crate::views::common::sheet::Sheet;

/// A count of members, and what follows from it.
pub(super) struct Tally<'a> {
    /// The members that count.
    pub(super) supporters: Vec<&'a NodeId>,
    /// The number of members that have refused.
    refused: usize,
    pub(super) title: String,
    pub(super) detail: String,
    /// The colour of the detail.
    colour: Token,
}

/// Returns the tallies of the layers that are shown, the most important first.
pub(super) fn tallies<'a>(group: &Group<'a>) -> Vec<Tally<'a>> {
    let focus = &group.model.focus;
    let (mut pending, mut committed) = (Vec::new(), None);
    if focus.shows(&layers::REPLICATION) {
        let leaders = group.view.members.iter().filter(|state| state.role == RaftRole::Leader);
        pending.extend(
            leaders.flat_map(|leader| of_older_term(group, leader).into_iter().chain(of_pending(group, leader))),
        );
        committed = of_committed(group).filter(|_| pending.is_empty());
    }
    let mut campaigns = if focus.shows(&layers::VOTES) { group.election() } else { Vec::new() };
    // At full speed the next election follows within a second, and would hide why this one failed.
    if focus.step_start.is_none() && !campaigns.is_empty() && !campaigns.iter().any(|campaign| is_behind(campaign)) {
        campaigns.extend(group.campaigns().rfind(|campaign| is_behind(campaign)));
    }
    let campaigns = campaigns.into_iter().map(|campaign| of_campaign(group, campaign));
    pending.into_iter().chain(campaigns).chain(committed).collect()
}

fn is_behind(campaign: &CampaignView) -> bool {
    campaign.ballots.iter().any(|ballot| ballot.decision == Some(VoteDecision::LogBehind))
}

fn of_campaign<'a>(group: &Group<'_>, campaign: &'a CampaignView) -> Tally<'a> {
    let (supporters, refusals, candidate) = (supporters(campaign), refusals(campaign), &campaign.candidate);
    let votes = format::count(supporters.len(), if campaign.is_pre_vote { "pre-vote" } else { "vote" });
    let result = if campaign.is_won { "elected".into() } else { format!("{} needed", group.view.majority) };
    let mut reasons: BTreeMap<String, Vec<&NodeId>> = BTreeMap::new();
    for (voter, decision) in &refusals {
        reasons.entry(reason(decision, candidate)).or_default().push(voter);
    }
    let reasons: Vec<String> =
        reasons.iter().map(|(reason, voters)| format!("{} {reason}", format::list(voters))).collect();
    let (detail, colour) = if !reasons.is_empty() {
        (reasons.join("; "), Token::Lost)
    } else if campaign.is_won {
        (format!("a majority of {}", group.voters().count()), Token::Ink)
    } else if campaign.is_pre_vote {
        (format!("a poll before it starts term {}", campaign.term), Token::Ink2)
    } else {
        ("no majority so far".into(), Token::Ink2)
    };
    // A pre-vote is for the term after the one in the candidate's caption.
    let state = group.view.member(candidate).filter(|state| state.role != RaftRole::Follower);
    let is_over = state.is_none_or(|state| state.term + u64::from(campaign.is_pre_vote) != campaign.term);
    let title = match (is_over && group.model.focus.step_start.is_none(), campaign.is_pre_vote) {
        (true, _) => format!("{candidate}, earlier: {votes}, {result}"),
        (false, true) => format!("{candidate}: {votes}, {result}"),
        (false, false) => format!("{candidate}, term {}: {votes}, {result}", campaign.term),
    };
    Tally { supporters, refused: refusals.len(), title, detail, colour }
}

/// Describes a decision, to follow the names of the voters.
pub(super) fn reason(decision: &VoteDecision, candidate: &NodeId) -> String {
    match decision {
        VoteDecision::Granted => format!("voted for {candidate}"),
        VoteDecision::LogBehind => format!("refused: {candidate}’s log is behind"),
        VoteDecision::AlreadyVoted(other) => format!("already voted for {other}"),
        VoteDecision::StaleTerm => format!("refused: {candidate}’s term is stale"),
        VoteDecision::HasLeader => "ignored it: there is a leader".into(),
    }
}

/// Counts the acks that a leader has for the first uncommitted entry of its term.
pub(super) fn of_pending<'a>(group: &Group<'a>, leader: &'a RaftMemberView) -> Option<Tally<'a>> {
    let entry = leader.log.iter().find(|entry| entry.wait.is_some() && entry.term == leader.term)?;
    let WaitView::Votes { needed, of } = entry.wait.as_ref()? else { return None };
    let mut supporters: Vec<_> = group.voters().map(|member| member.node).filter(|node| !of.contains(node)).collect();
    supporters.sort_by_key(|node| **node != leader.node);
    let detail = format!("{} waits for {}", leader.node, raft_log::more_acks(*needed));
    Some(uncommitted(entry, supporters, detail))
}

/// Counts the members that have a leader's last uncommitted entry of an older term. No count commits it.
pub(super) fn of_older_term<'a>(group: &Group<'a>, leader: &RaftMemberView) -> Option<Tally<'a>> {
    let is_pending = |entry: &&EntryView| entry.term < leader.term && !logs::is_committed(group, entry);
    let entry = leader.log.iter().filter(|entry| entry.wait.is_some()).rfind(is_pending)?;
    Some(uncommitted(entry, holders(group, entry), format!("waits for an entry of term {}", leader.term)))
}

fn uncommitted<'a>(entry: &EntryView, supporters: Vec<&'a NodeId>, detail: String) -> Tally<'a> {
    Tally { supporters, refused: 0, title: format!("{} is not committed", label(entry)), detail, colour: Token::Ink2 }
}

/// Counts the members that have the latest committed write.
pub(super) fn of_committed<'a>(group: &Group<'a>) -> Option<Tally<'a>> {
    let state = group.view.members.iter().max_by_key(|state| state.committed)?;
    let is_write = |entry: &&EntryView| matches!(entry.content, ContentView::Transaction { .. });
    let entry = state.log.iter().filter(is_write).rfind(|entry| entry.index <= state.committed)?;
    let supporters = holders(group, entry);
    let (count, voters, majority) = (supporters.len(), group.voters().count(), group.view.majority);
    let detail = if group.model.is_real {
        // The members that stored it may have failed since.
        format!("a majority stored it; seen on {count} of {voters}")
    } else {
        format!("{count} of {voters} have it; {majority} needed")
    };
    let title = format!("{} is committed", label(entry));
    Some(Tally { supporters, refused: 0, title, detail, colour: Token::Ink })
}

fn label(entry: &EntryView) -> String {
    format::short(&entry_label(&entry.content), 14)
}

/// Returns the voters that have an entry on disk.
fn holders<'a>(group: &Group<'a>, entry: &EntryView) -> Vec<&'a NodeId> {
    let holders = group.voters().filter(|member| {
        member.state.is_some_and(|state| state.saved >= entry.index)
            && member.entry(entry.index).is_none_or(|own| own.term == entry.term)
    });
    holders.map(|member| member.node).collect()
}

/// Draws as many tallies as fit: a slot for each voter, with a box around those that make a majority.
pub(super) fn draw(sheet: &mut Sheet, group: &Group<'_>, tallies: &[Tally<'_>], area: Area, font: f64) {
    let (radius, pitch, pad) = (font * 0.98, font * 2.15, font * 0.2);
    let majority = group.view.majority as f64;
    let slots = group.voters().count().min(7);
    let text_left = area.left + slots as f64 * pitch + 3.0 * pad + font * 0.3;
    for (row, tally) in (0_u32..).zip(tallies) {
        let middle = area.top + (f64::from(row) + 0.5) * font * TALLY;
        if middle > area.bottom() {
            break;
        }
        let from = Point::new(area.left, middle - radius - pad * 1.4);
        let to = Point::new(area.left + majority * pitch + 2.0 * pad, middle + radius + pad * 1.4);
        let is_met = tally.supporters.len() as f64 >= majority;
        let style = if is_met { Style::stroke(Token::Ink, 2.0) } else { Style::stroke(Token::Ink3, 1.2) };
        sheet.list.push(Shape::Rounded(from, to, radius + pad), style);
        for slot in 0..slots {
            let beyond = if slot as f64 >= majority { 2.0 * pad } else { 0.0 };
            let at = Point::new(area.left + pad + (slot as f64 + 0.5) * pitch + beyond, middle);
            match tally.supporters.get(slot) {
                Some(node) => badge(sheet, group.model, node, at, radius),
                None if slot + tally.refused >= slots => sign::vote(&mut sheet.list, at, font * 0.7, false),
                None => sheet.list.push(Shape::Disc(at, font * 0.7), Style::fill(Token::Fainter)),
            }
        }
        for (text, weight, colour, side) in
            [(&tally.title, 700, Token::Ink, -0.5), (&tally.detail, 400, tally.colour, 0.5)]
        {
            let at = Point::new(text_left, middle + side * font * LINE);
            sheet.list.label(at, fit(text, font, weight, area.right() - text_left), font, weight, Align::Start, colour);
        }
    }
}
