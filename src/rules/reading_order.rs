//! Where an endpoint's system rows come among its messages.
//!
//! RECEIVE gives them first, as Service Broker does. A handler gets a DialogTimer or an Error after the messages that
//! arrived before it, with two exceptions: the Error of a lifetime comes first, and neither waits for a row that is failing.

use crate::base::{CollectVec, EndpointId, sort};
use crate::model::conversation::endpoint::LastError;
use crate::model::{Class, EndpointRecord, Retry, System};
use crate::rules::dropped::LIFETIME_ENDED;
use crate::rules::run_reader::read_system;
use crate::work::{VerbResult, Work};

/// Who receives.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reader {
    pub(crate) is_handler: bool,
    /// It names the conversation, so it does not wait for the end of a back-off.
    pub(crate) is_named: bool,
    /// Its number in the context's [`Skips`](crate::context::skips::Skips), or 0.
    pub(crate) skipper: u64,
}

impl Reader {
    pub(crate) const HANDLER: Self = Self { is_handler: true, is_named: false, skipper: 0 };

    /// Whether a failed row keeps it from the endpoint's messages.
    pub(crate) fn is_stopped(self, side: &EndpointRecord) -> bool {
        if self.is_named { side.active_retries().any(Retry::is_on_hold) } else { side.waits() }
    }
}

/// A system row, and the number of the message in sequence that it precedes.
pub(crate) struct Placed {
    pub(crate) before: u64,
    rank: Rank,
    pub(crate) row: (System, u64),
}

/// Orders the system rows that precede the same message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Lifetime,
    Passing,
    Returned,
    InTurn,
}

/// Puts readable system rows, which are in RECEIVE's order, into the reader's. The readable messages end before `end`.
pub(crate) fn place(
    work: &mut Work<'_>,
    (id, side): (EndpointId, &EndpointRecord),
    reader: Reader,
    system: &[(System, u64)],
    end: u64,
) -> VerbResult<Vec<Placed>> {
    let mut placed: Vec<_> =
        system.iter().map(|row| Placed { before: 0, rank: Rank::Returned, row: *row }).collect_vec();
    if !reader.is_handler {
        return Ok(placed);
    }
    // One failure is not enough, or a passing fault would cost a reply its turn.
    let is_failing = side.active_retries().any(|retry| retry.until.is_some() || retry.goes_last());
    for one in placed.iter_mut().filter(|one| one.row.0 != System::Returned) {
        let (kind, number) = one.row;
        let run = read_system(work, id, number)?;
        let has_failed = side.active_retries().any(|retry| retry.row == (Class::System, number));
        if kind == System::Error && LastError::of(&run.columns.bodies.item(0)).code == i64::from(LIFETIME_ENDED) {
            one.rank = Rank::Lifetime;
        } else if is_failing && !has_failed {
            one.rank = Rank::Passing;
        } else {
            // No message arrives after an Error. A DialogTimer shows the sequence number that was next when it fired.
            let next = if kind == System::Error { end } else { run.sequence };
            (one.before, one.rank) = (next.max(side.cursor).min(end), Rank::InTurn);
        }
    }
    sort::by_key(&mut placed, |one| (one.before, one.rank, one.row.1));
    Ok(placed)
}
