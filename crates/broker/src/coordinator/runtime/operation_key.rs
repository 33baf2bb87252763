//! [`OperationKey`]: decides which operations can share a turn.

/// The group id or transactional id of an operation.
///
/// Operations of one turn read the same state. If an earlier operation of the turn writes records for the same key, this one may
/// have to wait for the next turn. Otherwise a commit of an old member could be written after the new generation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum OperationKey {
    /// Changes state that other operations on the key read.
    Exclusive(String),
    /// Changes only state that does not affect other operations on the key, such as offsets.
    Shared(String),
    /// May read and change the state of all keys.
    All,
}

impl OperationKey {
    pub(crate) fn id(&self) -> Option<&str> {
        match self {
            Self::Exclusive(id) | Self::Shared(id) => Some(id),
            Self::All => None,
        }
    }

    /// Whether an operation must wait for the next turn because an operation with the key `written` has
    /// records in this one.
    pub(super) fn conflicts_with(&self, written: &Self) -> bool {
        match (self, written) {
            (Self::Shared(_), Self::Shared(_)) => false,
            (Self::Exclusive(own) | Self::Shared(own), Self::Exclusive(other) | Self::Shared(other)) => {
                own == other
            }
            (Self::All, _) | (_, Self::All) => true,
        }
    }
}
