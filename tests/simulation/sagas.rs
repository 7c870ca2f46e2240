//! The simulation of sagas. Three tabs start, take, signal and repair runs against a model server, while tabs die and freeze,
//! requests get lost and releases change. The server's ledger decides whether each run has ended as it should.
//!
//! `SEED=17 cargo test --test simulation sagas_end -- --nocapture` traces one seed.

mod check;
mod finish;
mod notes;
mod operator;
mod releases;
mod run;
mod server;
mod signals;
mod steps;
mod tab;
mod waits;
mod world;

use self::run::run;
use self::world::{Case, Coverage};
use crate::origin::Kind;
use crate::sabotage::Sabotage;
use crate::seeds::for_seeds;

/// Every hard case must occur, and every sabotage must be noticed, within this many seeds.
const FIRST_SEEDS: u64 = 100;

#[test]
fn sagas_end_done_undone_or_stuck() {
    for_seeds("sagas_end", |seed, is_traced| run(seed, None, is_traced).map(drop));
}

#[test]
fn pinned_seeds_pass() {
    run(437, None, false).expect("the check passes");
}

#[test]
fn the_same_seed_gives_the_same_runs() {
    let [first, second] = [(); 2].map(|()| run(1, None, false).expect("the check passes"));
    assert_eq!(first, second);
}

#[test]
fn the_first_runs_reach_every_hard_case() {
    let mut reached = Coverage::new();
    let is_complete = (1..=FIRST_SEEDS).any(|seed| {
        reached.extend(run(seed, None, false).expect("the check passes"));
        reached.len() == Case::COUNT
    });
    assert!(is_complete, "only {reached:?}");
}

fn is_found(sabotage: Sabotage, kind: Kind) -> bool {
    (1..=FIRST_SEEDS).any(|seed| run(seed, Some(sabotage), false).is_err_and(|violation| violation.kind == kind))
}

#[test]
fn a_key_that_changes_between_attempts_is_noticed() {
    assert!(is_found(Sabotage::FreshKey, Kind::Twice));
}

#[test]
fn an_unanswered_step_that_is_not_undone_is_noticed() {
    assert!(is_found(Sabotage::NoDoubt, Kind::Lost));
}

#[test]
fn an_effect_that_commits_without_its_step_is_noticed() {
    assert!(is_found(Sabotage::OwnCommit, Kind::Twice));
}

#[test]
fn an_accepted_signal_that_is_dropped_is_noticed() {
    assert!(is_found(Sabotage::DroppedSignal, Kind::Lost));
}

#[test]
fn an_undo_after_the_pivot_is_noticed() {
    assert!(is_found(Sabotage::NoPivot, Kind::Revived));
}
