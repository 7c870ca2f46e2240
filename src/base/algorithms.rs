//! Sorting, joining and clamping in little code. The usual versions are compiled once per type, or bring more with them.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use futures_util::future::{LocalBoxFuture, maybe_done};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};

/// [`f64::clamp`] without its panic, whose message would link the formatting of floats. NaN stays NaN.
pub(crate) fn clamp(number: f64, least: f64, most: f64) -> f64 {
    if number.is_nan() { number } else { number.max(least).min(most) }
}

/// A stable sort by a key. Keys are numbers that are never NaN.
pub(crate) fn sort_by_key<T, K: PartialOrd>(items: &mut [T], key: impl Fn(&T) -> K) {
    let compare = |one: usize, other: usize| items.get(one).map(&key).partial_cmp(&items.get(other).map(&key));
    for (one, other) in swaps(items.len(), &compare) {
        items.swap(one, other);
    }
}

/// An index that sorts as its item does, and otherwise as a number.
struct Position<'a>(usize, &'a dyn Fn(usize, usize) -> Option<Ordering>);

impl Ord for Position<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.1(self.0, other.0).unwrap_or(Ordering::Equal).then(self.0.cmp(&other.0))
    }
}

impl PartialOrd for Position<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Position<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl Eq for Position<'_> {}

/// The swaps that sort `length` items.
fn swaps(length: usize, compare: &dyn Fn(usize, usize) -> Option<Ordering>) -> Vec<(usize, usize)> {
    // The standard heap sort is a fifth of the size of `sort_unstable_by`.
    let heap: BinaryHeap<Position<'_>> = (0..length).map(|index| Position(index, compare)).collect();
    let mut sources: Vec<usize> = heap.into_sorted_vec().iter().map(|position| position.0).collect();
    let mut swaps = Vec::new();
    // Follows each cycle of the permutation once. A finished position becomes its own source.
    for start in 0..length {
        let mut place = start;
        while let Some(source) = sources.get_mut(place).map(|source| std::mem::replace(source, place))
            && source != start
        {
            swaps.push((place, source));
            place = source;
        }
    }
    swaps
}

/// Runs futures concurrently, starting them in order, and returns their outputs in that order.
pub(crate) async fn join_all<F: Future>(futures: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let mut slots: Vec<_> = futures.into_iter().map(|future| Box::pin(maybe_done(future))).collect();
    let waits = slots.iter_mut().map(|slot| -> Pin<&mut dyn Future<Output = ()>> { slot.as_mut() });
    let mut waits: FuturesUnordered<_> = waits.collect();
    while waits.next().await.is_some() {}
    drop(waits);
    slots.iter_mut().filter_map(|slot| slot.as_mut().take_output()).collect()
}

/// Starts the futures, then awaits them in order, both up to the first error. For storage requests, which are answered in order.
pub(crate) async fn pipeline<T, E>(
    futures: impl Iterator<Item = impl Future<Output = Result<T, E>>>,
) -> Result<Vec<T>, E> {
    let mut slots = Vec::new();
    for future in futures {
        let mut slot = Box::pin(maybe_done(future));
        // The await below registers the task.
        let _ = slot.as_mut().now_or_never();
        let has_failed = matches!(slot.as_mut().output_mut(), Some(Err(_)));
        slots.push(slot);
        if has_failed {
            break;
        }
    }
    let mut outputs = Vec::with_capacity(slots.len());
    for mut slot in slots {
        slot.as_mut().await;
        outputs.extend(slot.as_mut().take_output().transpose()?);
    }
    Ok(outputs)
}

/// The output of the first future to finish. The others are dropped.
pub(crate) async fn first_of<T>(mut futures: Vec<LocalBoxFuture<'_, T>>) -> T {
    poll_fn(|context| {
        let first = futures.iter_mut().find_map(|future| match future.poll_unpin(context) {
            Poll::Ready(value) => Some(value),
            Poll::Pending => None,
        });
        first.map_or(Poll::Pending, Poll::Ready)
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sorts_as_the_standard_library_does() {
        for digits in 0..4_096_u32 {
            let mut items: Vec<_> = (0..6).map(|place| ((digits >> (2 * place)) & 3, place)).collect();
            let mut expected = items.clone();
            expected.sort_by_key(|item| item.0);
            sort_by_key(&mut items, |item| item.0);
            assert_eq!(items, expected);
        }
    }
}
