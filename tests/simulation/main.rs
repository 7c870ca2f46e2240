//! The simulation: several tabs over one store in memory, with time, chance, crashes and faults under control, and a model that knows what must come
//! of it. A seed is a run; the same seed is the same run. Odd seeds are of conversations, even ones of lanes, failing handlers and definitions that change, too,
//! and every fourth of delayed messages besides; in every eighth these are in a store of the application's own. Every second eight seeds
//! (8 to 15, 24 to 31, …) add the verbs for pending messages to their lanes: cancel, replace, retry now, hold, expiry and limits.
//!
//! `SEED=17 cargo test --test simulation seeds` runs one seed and tells every call. `make simulate-rust SEEDS=200000` runs many,
//! `FROM=4 STEP=4` those of delayed messages, `FROM=6 STEP=8` those of stores of the application's own.
#![cfg(not(target_arch = "wasm32"))]
// A test that panics says where and why: that is what it is for.
#![allow(clippy::as_conversions, clippy::cast_possible_truncation, clippy::cast_precision_loss, clippy::cast_sign_loss)]
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::panic, clippy::string_slice, clippy::unwrap_used)]
#![allow(clippy::print_stdout)]

mod accounts;
mod actor;
mod backlog;
mod calls;
mod custom_store;
mod deploys;
mod executor;
mod explain;
mod failing;
mod faults;
mod history;
mod journal;
mod lanes;
mod later;
mod ledger;
mod look;
mod model;
mod network;
mod origin;
mod pending;
mod readers;
mod related;
mod relay;
mod run;
mod running;
mod sabotage;
mod sagas;
mod seeds;
mod successor;
mod time;
mod verdicts;
mod waiting;

/// What the conformance suite has already: hosts, locks, the shop, and the model of the random test.
#[path = "../conformance"]
#[allow(dead_code, unused_imports, unused_macros, reason = "the suite uses more of it")]
mod conformance {
    pub(crate) mod support;

    pub(crate) mod random {
        pub(crate) mod due;
        pub(crate) mod lane;
        pub(crate) mod model;
        pub(crate) mod seen;
        pub(crate) mod side;
    }
}

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::thread;

use self::origin::{Kind, Mix, Violation};
use self::run::Summary;
use self::sabotage::Sabotage;
use self::seeds::check_seeds;

/// So many seeds see a broken broker, if it takes that many: what is rare is met in one of hundreds.
const SABOTAGED: usize = 1_500;

/// For the search for an order, which calls itself once for each call and commit.
const STACK: usize = 1 << 26;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|number| number.parse().ok())
}

#[test]
fn seeds_of_several_tabs_agree_with_the_model() {
    if let Some(seed) = number("SEED") {
        return check(seed, true);
    }
    check_seeds(number("STEP").unwrap_or(1), |seed| check(seed, false));
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in [6, 7, 8, 10] {
        let [first, second] = [(); 2].map(|()| run(seed, None, false).expect("the model agrees"));
        assert_eq!(first, second);
        assert!(first.turns > 500 && first.commits > 50 && first.lives > 3, "{first:?}");
    }
}

fn run(seed: u64, sabotage: Option<Sabotage>, is_told: bool) -> Result<Summary, Violation> {
    thread::scope(|scope| {
        let builder = thread::Builder::new().stack_size(STACK);
        let running = builder.spawn_scoped(scope, || run::run(seed, sabotage, is_told)).expect("a thread");
        running.join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

fn check(seed: u64, is_told: bool) {
    let command = format!("SEED={seed} cargo test --test simulation seeds -- --nocapture");
    match catch_unwind(AssertUnwindSafe(|| run(seed, None, is_told))) {
        Ok(Ok(_)) => {}
        Ok(Err(Violation { kind, text })) => panic!("{kind:?} in seed {seed}. Again: {command}\n{text}"),
        Err(panic) => {
            println!("A panic in seed {seed}. Again: {command}");
            resume_unwind(panic);
        }
    }
}

/// Add each seed that fails. Their rare cases: a live list over a MOVE, an END beside a verdict or on a full disk, and expired tombstones.
#[test]
fn pinned_seeds_agree_with_the_model() {
    for seed in [176, 412, 604, 622, 721, 877, 1036, 1151, 1406, 1696, 1816, 23486, 26686, 30782] {
        check(seed, false);
    }
}

/// Whether what is broken on purpose is noticed, as this, within some seeds of a mix.
fn is_found(sabotage: Sabotage, mix: Mix, kind: Kind) -> bool {
    let seen = |seed| run(seed, Some(sabotage), false).err().map(|violation| violation.kind);
    let mut seeds = (1..).filter(|seed| Mix::of(*seed) == mix).take(SABOTAGED);
    seeds.any(|seed| seen(seed) == Some(kind))
}

#[test]
fn a_cursor_that_is_not_moved_is_noticed() {
    assert!(is_found(Sabotage::Cursor, Mix::Dialogs, Kind::Twice));
}

#[test]
fn a_broken_fence_is_noticed() {
    assert!(is_found(Sabotage::Fence, Mix::Dialogs, Kind::Twice));
}

#[test]
fn locks_that_are_not_exclusive_are_noticed() {
    assert!(is_found(Sabotage::Locks, Mix::Dialogs, Kind::TwoReaders));
}

#[test]
fn a_commit_that_stores_half_of_its_writes_is_noticed() {
    assert!(is_found(Sabotage::Half, Mix::Dialogs, Kind::Unsound));
}

#[test]
fn an_answer_before_the_commit_is_noticed() {
    assert!(is_found(Sabotage::Early, Mix::Dialogs, Kind::Lost));
}

#[test]
fn an_enqueue_that_is_committed_twice_is_noticed() {
    assert!(is_found(Sabotage::Double, Mix::Lanes, Kind::Twice));
}

#[test]
fn a_dedupe_id_that_is_not_stored_is_noticed() {
    assert!(is_found(Sabotage::Forgetful, Mix::Lanes, Kind::Unexplained));
}

#[test]
fn a_dropped_message_that_is_not_archived_is_noticed() {
    assert!(is_found(Sabotage::NoArchive, Mix::Dialogs, Kind::Lost));
}

#[test]
fn a_message_lost_from_the_error_queue_is_noticed() {
    assert!(is_found(Sabotage::Grave, Mix::Lanes, Kind::Lost));
}

#[test]
#[ignore = "searches many seeds; `make test-native` runs it"]
fn a_due_row_that_is_not_stored_is_noticed() {
    assert!(is_found(Sabotage::Sleep, Mix::Lanes, Kind::Lost));
}

#[test]
fn a_dialog_begun_outside_its_requested_group_is_noticed() {
    assert!(is_found(Sabotage::Alone, Mix::Dialogs, Kind::Unexplained));
}

#[test]
fn a_suspended_page_that_continues_without_its_locks_is_noticed() {
    assert!(is_found(Sabotage::Walk, Mix::Dialogs, Kind::TwoReaders));
}

#[test]
fn a_dispatch_that_deletes_nothing_is_noticed() {
    assert!(is_found(Sabotage::Undead, Mix::Later, Kind::Twice));
}

#[test]
fn a_cancel_that_deletes_nothing_is_noticed() {
    assert!(is_found(Sabotage::Deaf, Mix::Later, Kind::Revived));
}

#[test]
fn a_delay_that_is_too_short_is_noticed() {
    assert!(is_found(Sabotage::Hurry, Mix::Later, Kind::Early));
}

#[test]
fn a_custom_store_that_loses_a_message_is_noticed() {
    assert!(is_found(Sabotage::Leak, Mix::Elsewhere, Kind::Lost));
}

#[test]
fn a_custom_store_that_returns_a_message_early_is_noticed() {
    assert!(is_found(Sabotage::Rush, Mix::Elsewhere, Kind::Early));
}

#[test]
fn a_custom_store_that_withholds_due_messages_is_noticed() {
    assert!(is_found(Sabotage::Idle, Mix::Elsewhere, Kind::Late));
}

#[test]
fn a_dispatch_without_a_tombstone_is_noticed() {
    assert!(is_found(Sabotage::Amnesia, Mix::Elsewhere, Kind::Twice));
}

#[test]
fn a_cancel_without_a_tombstone_is_noticed() {
    assert!(is_found(Sabotage::Mute, Mix::Elsewhere, Kind::Revived));
}

#[test]
#[ignore = "searches many seeds; `make test-native` runs it"]
fn a_poller_that_wakes_late_is_noticed_among_storage_faults() {
    for (mix, text) in [(Mix::Later, "overdue in the built-in store"), (Mix::Elsewhere, "overdue in the custom store")]
    {
        let mut seeds = (1u64..).filter(|seed| Mix::of(*seed) == mix && !seed.is_multiple_of(3)).take(SABOTAGED);
        let is_late =
            |seed| run(seed, Some(Sabotage::Oversleep), false).is_err_and(|found| found.text.starts_with(text));
        assert!(seeds.any(is_late), "{text}");
    }
}

/// Whether a broken verb for pending messages is noticed within some of the seeds that use them, as this and with this in the text.
fn is_found_in_pending(sabotage: Sabotage, kind: Kind, text: &str) -> bool {
    let is_it = |found: Violation| found.kind == kind && found.text.contains(text);
    let mut seeds = (1..).filter(|seed| Mix::has_pending(*seed)).take(SABOTAGED);
    seeds.any(|seed| run(seed, Some(sabotage), false).is_err_and(is_it))
}

#[test]
fn a_cancel_that_counts_messages_but_removes_none_is_noticed() {
    assert!(is_found_in_pending(Sabotage::NoCancel, Kind::Revived, "was cancelled"));
}

#[test]
fn a_cancel_that_ignores_its_key_is_noticed() {
    assert!(is_found_in_pending(Sabotage::CancelAll, Kind::Unexplained, "Cancel(Which"));
}

#[test]
fn a_cancel_of_a_running_message_is_noticed() {
    assert!(is_found_in_pending(Sabotage::NoMark, Kind::Unexplained, "Cancel(Which"));
}

#[test]
fn a_replace_that_removes_nothing_is_noticed() {
    assert!(is_found_in_pending(Sabotage::NoReplace, Kind::Unexplained, "pending: there is"));
}

#[test]
fn a_hold_that_does_not_last_is_noticed() {
    assert!(is_found_in_pending(Sabotage::NoHold, Kind::Unexplained, "Failed, tried"));
}

#[test]
fn an_early_expiry_is_noticed() {
    assert!(is_found_in_pending(Sabotage::ShortLife, Kind::Expired, "and its time is"));
}

#[test]
#[ignore = "searches many seeds; `make test-native` runs it"]
fn an_expiry_of_a_running_message_is_noticed() {
    assert!(is_found_in_pending(Sabotage::NoMark, Kind::Expired, "while it was running"));
}

#[test]
fn an_expired_message_that_is_received_is_noticed() {
    assert!(is_found_in_pending(Sabotage::LongLife, Kind::Unexplained, "expired or on hold"));
}

#[test]
#[ignore = "searches many seeds; `make test-native` runs it"]
fn an_expired_message_that_stays_in_its_queue_is_noticed() {
    assert!(is_found_in_pending(Sabotage::LongLife, Kind::Late, "a poll has left it"));
}
