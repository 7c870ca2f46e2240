//! The one place that decides which rows of a run are in the queue, and with which status.
//!
//! | class | number | status |
//! |---|---|---|
//! | system | unread and not held | 1; received and still stored: 0 |
//! | received | ≥ cursor, not held and not in a gap | 1 |
//! | | < cursor, inside a retained interval | 0 |
//! | parked | any | 2 |
//! | sent | inside a copied interval | 3 |
//!
//! Any other row is not in the queue, even if its run is still stored. An endpoint in state DO or CD has no rows.

use crate::base::CollectVec;
use crate::model::conversation::Interval;
use crate::model::conversation::endpoint::EndpointRecord;
use crate::model::message::{Class, Run, Status};

/// The rows of a run that are in the queue, in order: ranges `from..to` with their status.
pub(crate) fn segments(side: &EndpointRecord, run: &Run) -> Vec<(usize, usize, Status)> {
    if side.state.is_over() {
        return Vec::new();
    }
    let whole = |status| vec![(0, run.count, status)];
    match run.class {
        Class::System => match side.system.iter().find(|row| row.number == run.last) {
            Some(row) if row.held => Vec::new(),
            Some(_) => whole(Status::Ready),
            None => whole(Status::RetainedReceived),
        },
        Class::Received => {
            let mut found: Vec<_> = side
                .kept_intervals
                .iter()
                .filter_map(|interval| overlap(run, *interval, Status::RetainedReceived))
                .collect_vec();
            let unread = side.stretches(side.cursor, side.visible_end());
            found.extend(unread.into_iter().filter_map(|stretch| overlap(run, stretch, Status::Ready)));
            found
        }
        Class::Parked => whole(Status::NotYetComplete),
        Class::Sent => side
            .copied_intervals
            .iter()
            .filter_map(|interval| overlap(run, *interval, Status::RetainedSent))
            .collect_vec(),
    }
}

fn overlap(run: &Run, interval: Interval, status: Status) -> Option<(usize, usize, Status)> {
    run.between(interval.from, interval.to, status)
}
