//! The error codes. One table gives each its meaning, retryability and SQL Server number, and generates `docs/errors.md`.

macro_rules! codes {
    ($($(#[doc = $doc:literal])+ $name:ident, $retryable:literal, $number:expr;)+) => {
        /// The kind of an error. JavaScript sees the name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum ErrorCode { $($(#[doc = $doc])+ $name,)+ }

        impl ErrorCode {
            /// Every code.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            /// The name, as JavaScript sees it.
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)+ }
            }

            /// Whether the same call may work later.
            pub fn is_retryable(self) -> bool {
                match self { $(Self::$name => $retryable,)+ }
            }

            /// SQL Server's number for the same condition, where there is one. A verb may give a more exact one.
            pub fn number(self) -> Option<u16> {
                match self { $(Self::$name => $number,)+ }
            }
        }
    };
}

codes! {
    /// An argument or option is invalid.
    /// The message names it and says what is expected.
    InvalidArgument, false, None;
    /// Something with this name already exists.
    /// Remove it first, or use another name.
    AlreadyExists, false, None;
    /// A definition contradicts the stored one.
    /// Use a new name, or alter the queue or service.
    DefinitionConflict, false, None;
    /// The queue, service or other definition is still in use.
    /// End or drop what uses it first.
    InUse, false, None;
    /// There is no queue with this name.
    /// Check the spelling, or define it.
    QueueNotFound, false, None;
    /// This broker has no service with this name.
    /// Check the spelling, or define it.
    ServiceNotFound, false, Some(8423);
    /// There is no contract with this name.
    /// Check the spelling, or define it.
    ContractNotFound, false, Some(8425);
    /// There is no message type with this name.
    /// Check the spelling, or define it.
    MessageTypeNotFound, false, Some(8428);
    /// No endpoint has this handle: it has ended, or never existed.
    /// Begin a new dialog.
    ConversationNotFound, false, Some(8426);
    /// No conversation is in this group.
    /// Use a group only until its last conversation ends.
    GroupNotFound, false, Some(8436);
    /// The group belongs to another service.
    /// Group only conversations of one service.
    GroupInvalid, false, Some(9610);
    /// Another reader holds the group.
    /// Try again. Inside a transaction, call the method on `tx`, not on the broker.
    GroupLocked, true, Some(1222);
    /// The endpoint's state does not allow the call.
    /// If the other side has ended or failed, end this side.
    InvalidState, false, None;
    /// The contract does not include this message type.
    /// Add it to the contract, or send another type.
    NotInContract, false, Some(8431);
    /// Only the other side may send this message type.
    /// Check the contract and the endpoint you send on.
    WrongDirection, false, None;
    /// The body failed its validation.
    /// Correct the body; the message says what is wrong.
    ValidationFailed, false, Some(8430);
    /// Structured clone cannot copy the value.
    /// Replace the function or other value at the reported path.
    NotCloneable, false, None;
    /// The body and its headers exceed the size limit.
    /// Split the body, or raise `maxMessageBytes` when opening the broker.
    MessageTooLarge, false, Some(8459);
    /// The queue is off.
    /// Fix any poison message, then switch the queue on.
    QueueDisabled, true, Some(9617);
    /// The queue has reached its `maxLength`.
    /// Enqueue again once messages were handled or cancelled, or raise the limit.
    QueueFull, true, None;
    /// The lifetime is out of range.
    /// Pass a positive number of milliseconds, or omit it.
    InvalidLifetime, false, Some(8411);
    /// The time is after the conversation's lifetime ends.
    /// Choose an earlier time.
    TimerBeyondLifetime, false, Some(8410);
    /// The error that should end a conversation is invalid.
    /// Pass a code above 0 and a description.
    InvalidEndError, false, Some(8422);
    /// No answer came in time.
    /// Ask again, or allow more time. The first request may still be handled.
    Timeout, true, None;
    /// The other side answered with an error, or ended without answering.
    /// See the details for its code and description.
    RemoteError, false, None;
    /// A concurrent change came first.
    /// Run the call or transaction again.
    Conflict, true, None;
    /// The transaction has finished or lost its locks.
    /// Await every call inside it; if it was interrupted, run it again.
    TransactionClosed, true, None;
    /// The delayed message store cannot honour the transaction mode.
    /// Choose a mode that it supports.
    UnsupportedTransactionMode, false, None;
    /// The custom delayed message store failed.
    /// Try again when it is reachable.
    DelayedStoreFailed, true, None;
    /// This build, browser or store lacks the feature.
    /// Omit the option or call that the message names.
    NotSupported, false, None;
    /// The origin's storage quota is full.
    /// Receive messages, end conversations or purge the archive.
    QuotaExceeded, true, None;
    /// IndexedDB is missing, blocked or failing.
    /// Try again, or fall back to memory storage.
    StorageUnavailable, true, None;
    /// The database or its connection was lost.
    /// If the outcome is "unknown", check before repeating the call.
    StorageLost, true, None;
    /// A stored record cannot be read.
    /// The details name its store and key.
    StorageCorrupt, false, None;
    /// Another tab holds the database open and blocks an upgrade.
    /// Close or reload that tab.
    UpgradeBlocked, true, None;
    /// A newer build wrote the database.
    /// Reload the page to get that build.
    VersionTooNew, false, None;
    /// The WebAssembly module could not be loaded.
    /// Check its address and the Content Security Policy. If `details.reason` is set, the failure may be temporary, so call again later.
    /// The reasons are `"offline"`, `"unreachable"`, `"interrupted"`, `"stalled"` (no byte for 30 s) and `"unavailable"` (a 5xx, 408, 425 or 429).
    /// If `details.madeProgress` is true, a resumed download got further, so call again at once.
    LoadFailed, true, None;
    /// The broker is closed.
    /// Open it again.
    Closed, false, None;
    /// The WebAssembly instance has crashed, or the broker has found a bug in itself.
    /// Reload the page, and report the bug.
    Terminated, false, None;
}

impl ErrorCode {
    pub(super) fn is_storage(self) -> bool {
        matches!(
            self,
            Self::StorageUnavailable | Self::StorageLost | Self::UpgradeBlocked | Self::VersionTooNew | Self::Closed
        )
    }

    /// Whether this is a failure of the storage or the instance. A commit that fails with it is not the messages' fault.
    pub(crate) fn is_trouble(self) -> bool {
        self.is_storage() || matches!(self, Self::StorageCorrupt | Self::QuotaExceeded | Self::Terminated)
    }

    /// Whether a transaction that ends with this code is not the messages' fault: the storage or another reader caused it.
    pub(crate) fn is_circumstance(self) -> bool {
        self.is_trouble() || matches!(self, Self::TransactionClosed | Self::GroupLocked)
    }

    /// The code with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.name() == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_code_has_a_unique_name() {
        let mut names: Vec<_> = ErrorCode::ALL.iter().map(|code| code.name()).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), ErrorCode::ALL.len());
    }
}
