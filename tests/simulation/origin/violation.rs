//! What the simulation reports.

/// What is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// The database contradicts itself, or can't be read.
    Unsound,
    /// Something was received twice.
    Twice,
    /// Messages of a conversation came out of order.
    OutOfOrder,
    /// Something that was sent is nowhere.
    Lost,
    /// Two readers had a group at a time.
    TwoReaders,
    /// A transaction was committed although another reader had been faster.
    NotFenced,
    /// No order of the calls leads to what was answered and what is there.
    Unexplained,
    /// A delayed message came before its time.
    Early,
    /// A delayed message waits for longer than a poller sleeps, or a poll has left an expired one.
    Late,
    /// A message came although it was cancelled.
    Revived,
    /// A message expired before its time, or while its handler was running.
    Expired,
    /// A call never came to an end.
    Hangs,
}

#[derive(Clone, Debug)]
pub(crate) struct Violation {
    pub(crate) kind: Kind,
    pub(crate) text: String,
}
