//! Chance that is the same in every run of a seed.

/// How many rounds a long test runs: `all` with `QUICK=0`, as in `make test-all`, and otherwise a tenth of them.
#[allow(dead_code, reason = "the simulation has sizes of its own")]
pub(crate) fn rounds(all: u64) -> u64 {
    if std::env::var("QUICK").is_ok_and(|value| value == "0") { all } else { all / 10 }
}

/// splitmix64, or a fuzzer's input for as long as that lasts.
pub(crate) struct Chance {
    state: u64,
    input: Option<std::vec::IntoIter<u8>>,
}

#[allow(dead_code, reason = "the suite, the simulation and the fuzz targets each use a part")]
impl Chance {
    pub(crate) fn new(seed: u64) -> Self {
        Self { state: seed, input: None }
    }

    /// Each byte makes one choice, so a small change to the input is a small change to the run.
    pub(crate) fn steered(input: &[u8]) -> Self {
        Self { state: 0, input: Some(Vec::from(input).into_iter()) }
    }

    /// Whether a fuzzer's input is used up.
    pub(crate) fn is_spent(&self) -> bool {
        self.input.as_ref().is_some_and(|input| input.len() == 0)
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub(crate) fn below(&mut self, limit: usize) -> usize {
        let byte = self.input.as_mut().filter(|_| limit <= 256).and_then(Iterator::next);
        (byte.map_or_else(|| self.next(), u64::from) % limit as u64) as usize
    }

    pub(crate) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub(crate) fn pick<T: Clone>(&mut self, from: &[T]) -> Option<T> {
        if from.is_empty() { None } else { Some(from[self.below(from.len())].clone()) }
    }
}
