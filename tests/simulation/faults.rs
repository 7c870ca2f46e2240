//! The storage faults that a tab can meet.

use pocket_broker::engine::error::{Error, ErrorCode};
use pocket_broker::engine::store::{Fault, Operation};

/// A random fault and the operation that meets it. `below` gives a random number under its argument.
pub(crate) fn any_fault(below: impl Fn(usize) -> usize) -> (Operation, Fault) {
    let quota = || Error::new(ErrorCode::QuotaExceeded, "No space.");
    let failed = || Error::new(ErrorCode::StorageUnavailable, "It failed.");
    let read = [Operation::Get, Operation::GetRange, Operation::GetKeys][below(3)];
    match below(10) {
        0 => (Operation::Begin, Fault::Fail(failed())),
        1 => (Operation::Begin, Fault::Delay),
        2 => (read, Fault::Fail(failed())),
        3 => (read, Fault::Delay),
        4 => (read, Fault::LoseAnswer),
        5 => (Operation::Write, Fault::Abort(quota())),
        6 => (Operation::Commit, Fault::Abort(quota())),
        7 => (Operation::Commit, Fault::Delay),
        8 => (Operation::Commit, Fault::LoseAnswer),
        _ => (Operation::Commit, Fault::Lose),
    }
}
