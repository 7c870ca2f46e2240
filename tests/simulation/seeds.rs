//! Runs a range of seeds on all cores.

use std::num::NonZero;
use std::panic::{RefUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use crate::number;
use crate::origin::Violation;

/// The default number of seeds. It reaches every mix of the simulation of tabs.
const SEEDS: u64 = 16;

/// Checks `SEEDS` seeds, `step` apart, starting at `FROM` (default: 1). The first panic stops all threads.
pub(crate) fn check_seeds(step: u64, check: impl Fn(u64) + Sync + RefUnwindSafe) {
    let first = number("FROM").unwrap_or(1);
    let end = first + number("SEEDS").unwrap_or(SEEDS) * step;
    let next = AtomicU64::new(first);
    let work = || {
        loop {
            let seed = next.fetch_add(step, Ordering::Relaxed);
            if seed >= end {
                return;
            }
            if let Err(panic) = catch_unwind(|| check(seed)) {
                next.store(end, Ordering::Relaxed);
                resume_unwind(panic);
            }
        }
    };
    thread::scope(|scope| {
        let threads = thread::available_parallelism().map_or(1, NonZero::get);
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let outcomes: Vec<_> = threads.into_iter().map(|thread| thread.join()).collect();
        if let Some(panic) = outcomes.into_iter().find_map(Result::err) {
            resume_unwind(panic);
        }
    });
}

/// Runs `test` for `SEED`, with a trace, or else for a range of seeds. `name` selects the calling test.
pub(crate) fn for_seeds(name: &str, test: fn(u64, bool) -> Result<(), Violation>) {
    let check = |seed, is_traced| {
        let command = format!("SEED={seed} cargo test --test simulation {name} -- --nocapture");
        match catch_unwind(|| test(seed, is_traced)) {
            Ok(Ok(())) => {}
            Ok(Err(Violation { kind, text })) => panic!("{kind:?} in seed {seed}. Again: {command}\n{text}"),
            Err(panic) => {
                println!("A panic in seed {seed}. Again: {command}");
                resume_unwind(panic);
            }
        }
    };
    match number("SEED") {
        Some(seed) => check(seed, true),
        None => check_seeds(1, |seed| check(seed, false)),
    }
}
