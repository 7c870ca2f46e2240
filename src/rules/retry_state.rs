//! Takes retry states off an endpoint, together with the due rows that end their waits.

use crate::base::EndpointId;
use crate::model::{Class, Due, EndpointRecord, Retry};
use crate::work::Work;

/// Removes the retry states of the rows that are meant, and returns the first.
pub(crate) fn remove(
    work: &mut Work<'_>,
    id: EndpointId,
    side: &mut EndpointRecord,
    is_meant: &dyn Fn((Class, u64)) -> bool,
) -> Option<Retry> {
    let first = side.retry.take_if(|retry| is_meant(retry.row)).map(|retry| *retry);
    let mut removed = None;
    for retry in first.into_iter().chain(side.passing.extract_if(.., |retry| is_meant(retry.row))) {
        if let Some(until) = retry.until {
            work.drop_due(&Due::retry(id, until));
        }
        removed.get_or_insert(retry);
    }
    removed
}

/// Takes the retry state of a row that has failed again, or makes its first.
///
/// A DialogTimer or an Error leaves the state of a row that it has passed. A message takes the place of another row's
/// state, of which the headers, the server failures and a past hold are kept.
pub(crate) fn take(work: &mut Work<'_>, id: EndpointId, side: &mut EndpointRecord, own: (Class, u64)) -> Retry {
    let retry = remove(work, id, side, &|row| row == own).or_else(|| side.retry_of(own).cloned());
    let other = side.retry.as_ref().map(|other| other.row).filter(|_| !side.is_timer_or_error(own));
    if let Some(Retry { row, headers, server_failures, was_on_hold, .. }) =
        remove(work, id, side, &|row| Some(row) == other)
        && (!headers.is_undefined() || server_failures > 0 || was_on_hold)
    {
        side.attempted.overtaken = Some(Box::new(Retry { headers, server_failures, was_on_hold, ..Retry::new(row) }));
    }
    retry.unwrap_or_else(|| Retry::new(own))
}
