//! The simulation of a backlog. Tabs handle the messages of many keys through the engine's activation, mostly so quickly
//! that their readers take messages ahead.
//!
//! `SEED=17 cargo test --test simulation backlogs_drain -- --nocapture` traces one seed.

mod ledger;
mod random;
mod scenarios;
mod world;

use self::random::run;
use crate::seeds::for_seeds;

#[test]
fn backlogs_drain_once_and_in_order() {
    for_seeds("backlogs_drain", |seed, is_traced| run(seed, is_traced).map(drop));
}

#[test]
fn the_first_backlogs_reach_tabs_that_die_with_shared_commits() {
    assert!((1..=50).any(|seed| run(seed, false).expect("the check passes") > 1));
}
