//! One stable sort for all types. Each call of the standard library's sorts adds a copy of them to the wasm.

use std::cmp::Ordering;

/// As [`slice::sort`].
pub(crate) fn ascending<T: Ord>(items: &mut [T]) {
    by(items, T::cmp);
}

/// As [`slice::sort_by_key`].
pub(crate) fn by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    by(items, |one, other| key(one).cmp(&key(other)));
}

/// As [`slice::sort_by`].
pub(crate) fn by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    let compare = |one: usize, other: usize| match (items.get(one), items.get(other)) {
        (Some(one), Some(other)) => compare(one, other),
        _ => Ordering::Equal,
    };
    for (one, other) in swaps(items.len(), &compare) {
        items.swap(one, other);
    }
}

/// The items in ascending order, each once.
pub(crate) fn distinct<T: Ord>(mut items: Vec<T>) -> Vec<T> {
    ascending(&mut items);
    items.dedup();
    items
}

/// The swaps that sort a list. `compare` gets two indexes into it.
fn swaps(length: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    let mut sources: Vec<usize> = (0..length).collect();
    sources.sort_unstable_by(|one, other| compare(*one, *other).then(one.cmp(other)));
    let mut swaps = Vec::new();
    for first in 0..length {
        // Follows one cycle of the permutation. A place that is done becomes its own source.
        let mut place = first;
        while let Some(source) = sources.get_mut(place).map(|source| std::mem::replace(source, place))
            && source != first
        {
            swaps.push((place, source));
            place = source;
        }
    }
    swaps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_short_list_is_sorted_as_the_standard_library_sorts_it() {
        for length in 0..=6 {
            for digits in 0..5_u32.pow(length) {
                let mut items: Vec<_> = (0..length).map(|place| (digits / 5_u32.pow(place) % 5, place)).collect();
                let mut expected = items.clone();
                expected.sort_by_key(|(key, _)| *key);
                by_key(&mut items, |(key, _)| *key);
                assert_eq!(items, expected);
            }
        }
    }
}
