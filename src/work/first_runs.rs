//! Reads the first runs of many endpoints with two requests. In a backlog with a key per message, the lanes have
//! consecutive numbers and one run each, so their runs are neighbours in the store.

use futures_util::future::join;
use num_traits::ToPrimitive;

use crate::base::{CollectVec, Result, Value};
use crate::model::message::side_of;
use crate::store::{Direction, Range, StoreName, Tx};

/// For fewer endpoints, a request each costs no more.
const FEWEST: usize = 4;
/// The most endpoints of one read. Their runs have at most 4 MiB.
pub(super) const MOST: usize = 64;

/// Whether two ranges of runs belong to consecutive conversations.
pub(super) fn are_neighbours(one: &Range, next: &Range) -> bool {
    let conversation = |range: &Range| Some(side_of(range.ends()?.0)?.conversation);
    conversation(one).is_some_and(|number| conversation(next) == Some(number + 1))
}

/// The first run of each of the ascending ranges. It reads no more runs than there are ranges, so the result ends early
/// if an endpoint has further runs.
pub(super) async fn read(tx: &Tx, ranges: &[&Range]) -> Result<Vec<Value>> {
    let span = match ranges {
        [first, .., last] if ranges.len() >= FEWEST => Range { lower: first.lower.clone(), upper: last.upper.clone() },
        _ => return Ok(Vec::new()),
    };
    let limit = ranges.len().to_u32();
    // The keys come from the store, since a damaged run may be wrong about its own.
    let keys = tx.get_keys(StoreName::Messages, &span, limit);
    let (keys, runs) = join(keys, tx.get_range(StoreName::Messages, &span, limit, Direction::Forward)).await;
    let runs = runs?;
    let keys = match keys {
        Err(error) if error.is_corrupt() => Vec::new(),
        keys => keys?,
    };
    Ok(ranges.iter().map_while(|range| runs.get(range.positions_in(&keys))?.first().cloned()).collect_vec())
}
