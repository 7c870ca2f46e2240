//! Exponential back-off.

/// `first`, doubled so many `times`, but at most `longest`.
pub(crate) fn doubled(first: f64, times: u64, longest: f64) -> f64 {
    (first * f64::from(1u32 << times.min(31))).min(longest)
}
