//! The simulation of the transactional outbox. Three tabs stage records in one staging store and relay them into one
//! broker. Tabs die and freeze, both databases fail, the staging store is recreated, and the clock jumps by months.
//! Each committed record must enter its queue exactly once and in staging order. The same seed is the same run.
//!
//! `SEED=17 cargo test --test simulation relays_move -- --nocapture` traces one seed.

mod actor;
mod batch;
mod check;
mod records;
mod run;
mod staging;
mod world;

pub(crate) use self::check::audit;
use self::run::run;
use self::world::Coverage;
use crate::origin::Kind;
use crate::sabotage::Sabotage;
use crate::seeds::for_seeds;

/// Every hard case must occur within this many seeds.
const FIRST_SEEDS: u64 = 40;
/// A sabotage must be noticed within this many seeds.
const SABOTAGED: u64 = 100;

#[test]
fn relays_move_each_committed_record_once_and_in_order() {
    for_seeds("relays_move_each", |seed, is_traced| run(seed, None, is_traced).map(drop));
}

#[test]
fn relays_move_a_batch_as_they_would_its_records_one_at_a_time() {
    for_seeds("relays_move_a_batch", |seed, is_traced| batch::compare(seed, |_| {}, is_traced));
}

#[test]
fn the_same_seed_gives_the_same_relay_run() {
    let [first, second] = [(); 2].map(|()| run(1, None, false).expect("the check passes"));
    assert_eq!(first, second);
}

#[test]
fn the_first_runs_reach_every_hard_case() {
    let mut reached = Coverage::new();
    let is_complete = (1..=FIRST_SEEDS).any(|seed| {
        reached.extend(run(seed, None, false).expect("the check passes"));
        reached.len() == world::Case::COUNT
    });
    assert!(is_complete, "only {reached:?}");
}

fn is_found(sabotage: Sabotage, kind: Kind) -> bool {
    (1..=SABOTAGED).any(|seed| run(seed, Some(sabotage), false).is_err_and(|violation| violation.kind == kind))
}

#[test]
fn a_checkpoint_that_is_not_written_is_noticed() {
    assert!(is_found(Sabotage::NoCheckpoint, Kind::Twice));
}

#[test]
fn a_relay_that_skips_the_delete_is_noticed() {
    assert!(is_found(Sabotage::SkipDelete, Kind::Twice));
}

#[test]
fn a_relay_that_resends_an_old_batch_is_noticed() {
    assert!(is_found(Sabotage::Resend, Kind::Twice));
}

#[test]
fn a_delete_that_ignores_ids_is_noticed() {
    assert!(is_found(Sabotage::DeleteByKey, Kind::Lost));
}

#[test]
fn a_record_relayed_from_an_aborted_transaction_is_noticed() {
    assert!(is_found(Sabotage::NoRollback, Kind::Revived));
}

#[test]
fn a_batch_that_replaces_nothing_is_noticed() {
    assert!((1..=SABOTAGED).any(|seed| batch::compare(seed, |record| record.options.replace = false, false).is_err()));
}
