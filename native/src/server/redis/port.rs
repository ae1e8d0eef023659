//! The two ports, which choose the guarantee.

/// The kind of keys that a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Strong,
    Eventual,
}

impl Port {
    /// Returns the name of its keyspace.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Strong => "strong",
            Self::Eventual => "eventual",
        }
    }
}
