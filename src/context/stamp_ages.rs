//! When this context first knew of each stamp, by the monotonic clock. A wait with that stamp is at least that old,
//! whatever the wall clock has done since.

use std::cell::RefCell;

use crate::base::Clock;

/// The most sightings that are kept. Dropping one only makes its stamps seem younger.
const SIGHTINGS: usize = 128;

/// Sightings in rising order: the next unused stamp, and the monotonic time.
#[derive(Default)]
pub(crate) struct StampAges(RefCell<Vec<(u64, f64)>>);

impl StampAges {
    /// Records that all stamps below `next` are committed.
    pub(crate) fn note(&self, next: u64, clock: &dyn Clock) {
        let Some(now) = clock.monotonic() else { return };
        let mut sightings = self.0.borrow_mut();
        if sightings.last().is_none_or(|(known, _)| *known < next) {
            sightings.push((next, now));
        }
        if sightings.len() > SIGHTINGS {
            // Drop the one that leaves the smallest gap for its age.
            let neighbours = sightings.iter().zip(sightings.iter().skip(2));
            let gaps = neighbours.map(|((_, before), (_, after))| (after - before) / (now - before + 1.0));
            if let Some((index, _)) = gaps.enumerate().min_by(|(_, one), (_, other)| one.total_cmp(other)) {
                sightings.remove(index + 1);
            }
        }
    }

    /// A monotonic time at which the stamp was already committed.
    pub(crate) fn seen_at(&self, stamp: u64) -> Option<f64> {
        self.0.borrow().iter().find(|(next, _)| stamp < *next).map(|(_, at)| *at)
    }
}
