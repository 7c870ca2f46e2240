//! The ways in which a verb returns early.

use std::rc::Rc;

use crate::base::{EndpointId, Error, ErrorCode, Means};
use crate::model::Class;
use crate::store::StoreName;

/// Why a verb returned early, and what the runtime does about it.
// Each variant holds one pointer at most, because every `?` of a verb copies an interrupt.
#[derive(Debug)]
pub(crate) enum Interrupt {
    /// It is refused, or the storage failed.
    Failed(Error),
    /// It needs a record that is not read yet. The record is read, and the verb runs again.
    NeedsRead,
    /// It must find the effects of earlier verbs in the store. They are flushed, and it runs again in the same storage
    /// transaction.
    NeedsFlush,
    /// The definitions changed in another context. They are read, and the verb runs again with them. Once is enough,
    /// because both happen in one storage transaction.
    StaleCatalog,
    /// Another transaction holds this group. The call waits for a release, for up to `lockTimeout`.
    GroupHeld(Box<Rc<str>>),
    /// The origin-wide lock of this group is needed. It is requested outside the storage transaction, and the verb runs
    /// again.
    NeedsLock(Box<Rc<str>>),
    /// The same for the groups of a batch across keys, whose locks are requested together.
    NeedsLocks(Rc<Vec<Rc<str>>>),
    /// RECEIVE has met an expired or replaced message. It leaves its lane in a commit of its own, and the verb runs again.
    Expired(Box<Expired>),
}

/// The expired or replaced row that a reader has met.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Expired {
    pub(crate) side: EndpointId,
    pub(crate) row: (Class, u64),
    /// The reader's transaction holds the group, so no handler has this row.
    pub(crate) is_locked: bool,
}

impl From<Error> for Interrupt {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl From<Interrupt> for Error {
    /// For callers that neither wait nor begin again.
    fn from(interrupt: Interrupt) -> Self {
        match interrupt {
            Interrupt::Failed(error) => error,
            // The definitions were read in the same storage transaction.
            Interrupt::StaleCatalog => Self::new(
                ErrorCode::StorageCorrupt,
                "A record of the object store \"queues\" is missing, or does not match the stored definitions. Nothing was changed. Reload the page, and report it if it goes on.",
            )
            .with("store", StoreName::Queues.name()),
            // These say nothing about the stored data.
            Interrupt::NeedsFlush | Interrupt::NeedsRead | Interrupt::NeedsLocks(_) | Interrupt::Expired(_) => Self::new(
                ErrorCode::StorageUnavailable,
                "The broker was interrupted and could not finish the call. Nothing was written: try again, and report it if it goes on.",
            ),
            Interrupt::GroupHeld(group) | Interrupt::NeedsLock(group) => Self::naming(
                ErrorCode::GroupLocked,
                &format!("Another reader holds the conversation group {group}. In a handler, make the call on `tx`. Otherwise try again, or raise "),
                "lockTimeout",
                ".",
            )
            .by(Means::Open)
            .with("group", &**group),
        }
    }
}

impl Interrupt {
    /// Whether the verb's effects so far are undone. It runs again, or it found the queue full after a `replace`.
    pub(crate) fn is_undone(&self) -> bool {
        match self {
            Self::Failed(error) => error.code() == ErrorCode::QueueFull,
            other => !matches!(other, Self::GroupHeld(_)),
        }
    }

    /// Adds the conversation's handle to an error about a corrupt record.
    pub(crate) fn about(self, handle: &str) -> Self {
        match self {
            Self::Failed(error) if error.is_corrupt() => Self::Failed(error.with("handle", handle)),
            interrupt => interrupt,
        }
    }
}

/// The result of a verb, or of one of its steps.
pub(crate) type VerbResult<T> = std::result::Result<T, Interrupt>;

/// Runs a step for each item. Goes on after one that lacks a record, so that all missing records are read in one phase.
pub(crate) fn for_all<T>(items: impl Iterator<Item = T>, step: &mut dyn FnMut(T) -> VerbResult<()>) -> VerbResult<()> {
    let mut is_missing = false;
    for item in items {
        match step(item) {
            Err(Interrupt::NeedsRead) => is_missing = true,
            done => done?,
        }
    }
    if is_missing { Err(Interrupt::NeedsRead) } else { Ok(()) }
}

/// Skips a corrupt record by returning `None`. `problem` keeps the first such error, for when nothing else is found.
pub(crate) fn pass_over<T>(result: VerbResult<T>, problem: &mut Option<Error>) -> VerbResult<Option<T>> {
    match result {
        Err(Interrupt::Failed(error)) if error.is_corrupt() => {
            problem.get_or_insert(error);
            Ok(None)
        }
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupt_that_escapes_is_retryable_and_advises_no_deletion() {
        for error in [Interrupt::NeedsRead, Interrupt::NeedsFlush].map(Error::from) {
            assert!(error.is_retryable() && !error.to_string().contains("delete the broker"), "{error}");
        }
        assert!(!Error::from(Interrupt::StaleCatalog).to_string().contains("deleteBroker"));
    }
}
