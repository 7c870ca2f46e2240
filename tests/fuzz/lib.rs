//! The cargo-fuzz targets: three random tests of the conformance suite, with the fuzzer's input making their choices.

#[allow(dead_code, unused_imports, unused_macros, reason = "the suite uses the rest")]
#[path = "../conformance"]
mod conformance {
    pub(crate) mod random;
    pub(crate) mod repair {
        pub(crate) mod rows_fuzz;
    }
    pub(crate) mod support;
    pub(crate) mod transmission {
        pub(crate) mod incoming_fuzz;
    }
}

use conformance::random;
use conformance::repair::rows_fuzz;
use conformance::support::chance::Chance;
use conformance::support::host::block_on;
use conformance::transmission::incoming_fuzz;

/// Damaged records in any object store cause no panic and no endless loop.
pub fn rows(input: &[u8]) {
    block_on(rows_fuzz::run(&mut Chance::steered(input)));
}

/// Any envelope is taken whole or not at all, and the database stays sound.
pub fn envelopes(input: &[u8]) {
    block_on(incoming_fuzz::run(&mut Chance::steered(input), &mut [0; 4]));
}

/// Any sequence of verbs does what the model does.
pub fn verbs(input: &[u8]) {
    let mut chance = Chance::steered(input);
    block_on(random::run(chance.one_in(2), chance, false));
}
