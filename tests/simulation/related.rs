//! The simulation of dependencies and outcomes. In each round, three tabs make a few calls at once, and one may die or
//! meet a storage fault. Some order of the calls must explain their answers, `pending` and `outcomes`, and the audit
//! must be clean. At the end, retrying and handling must empty the queues, and no record may outlast its time.
//!
//! A running message either commits or is cancelled: `cancel_running` races with commits, failures and `check_received`.
//!
//! `SEED=17 cargo test --test simulation dependents_wait -- --nocapture` traces one seed.

mod apply;
mod calls;
mod check;
mod client;
mod dice;
mod model;
mod replace;
mod run;
mod verdicts;
mod world;

use std::collections::BTreeSet;

use self::model::Case;
use self::run::run;
use crate::origin::Violation;
use crate::sabotage::Sabotage;
use crate::seeds::for_seeds;

/// Every hard case must occur, and every sabotage be noticed, within this many seeds.
const FIRST_SEEDS: u64 = 150;

#[test]
fn dependents_wait_and_each_message_has_one_final_outcome() {
    for_seeds("dependents_wait", |seed, is_traced| run(seed, None, is_traced).map(drop));
}

/// Add each seed that fails.
#[test]
fn pinned_seeds_agree_with_the_model() {
    for seed in [224, 877, 5_021, 82_397_729, 189_474_937] {
        if let Err(Violation { kind, text }) = run(seed, None, false) {
            panic!("{kind:?} in seed {seed}: {text}");
        }
    }
}

#[test]
#[ignore = "searches many seeds; `make test-native` runs it"]
fn the_first_runs_reach_cycles_overtaking_and_the_other_hard_cases() {
    let mut reached = BTreeSet::new();
    for seed in 1..=FIRST_SEEDS {
        reached.extend(run(seed, None, false).expect("the model agrees"));
        if reached.len() == Case::COUNT {
            return;
        }
    }
    panic!("only {reached:?}");
}

#[test]
#[ignore = "searches many seeds; `make test-native` runs it"]
fn each_sabotage_is_noticed_by_its_check() {
    for (sabotage, text) in [
        (Sabotage::NoAfter, "waits for"),
        (Sabotage::HiddenNoAfter, "no order gives these answers\nReceive"),
        (Sabotage::HiddenNoAfter, "is blocked by None"),
        (Sabotage::HiddenNoAfter, "is Ready"),
        (Sabotage::NoReplace, "pending has"),
        (Sabotage::NoReceive, "gets nothing"),
        (Sabotage::NoResult, "fate: Done(None) }), not"),
        (Sabotage::ShortMemory, "has the outcome None"),
        (Sabotage::LongMemory, "records are left"),
        (Sabotage::SpareRunning, "no order gives these answers\nCancelRunning"),
        (Sabotage::NoRefusal, "no order gives these answers\nCommit"),
        (Sabotage::FalseAlarm, "]) → Refused(TransactionClosed)"),
        (Sabotage::NoAlarm, "no order gives these answers"),
    ] {
        let is_noticed = |seed| run(seed, Some(sabotage), false).is_err_and(|found| found.text.contains(text));
        assert!((1..=FIRST_SEEDS).any(is_noticed), "{sabotage:?} never gives {text:?}");
    }
}
