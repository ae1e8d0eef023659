//! The health verdict that the header and the tab's title show.

/// How healthy the cluster is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    /// No node has reported it.
    #[default]
    Unknown,
    /// Nothing needs attention.
    Healthy,
    /// Requests succeed, but something needs attention.
    Degraded,
    /// Some requests fail.
    Critical,
}

impl Level {
    /// Returns its CSS class.
    #[must_use]
    pub(crate) const fn class(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Healthy => "healthy",
            Self::Degraded => "degraded",
            Self::Critical => "critical",
        }
    }

    /// Returns a symbol that tells the levels apart without colour.
    #[must_use]
    pub(crate) const fn symbol(self) -> &'static str {
        match self {
            Self::Unknown => "○",
            Self::Healthy => "●",
            Self::Degraded => "▲",
            Self::Critical => "■",
        }
    }
}

/// The cluster's health in a word or two.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Verdict {
    /// The severity.
    pub(crate) level: Level,
    /// The text.
    pub(crate) label: String,
}
