//! What a reader that takes messages ahead must not change. Each test runs under several schedules.

use std::cell::Cell;
use std::rc::Rc;

use pocket_broker::engine::store::Operation;
use pocket_broker::engine::{PendingState, ReceiveOptions};

use super::world::{QUEUE, Tab, World};

/// The handler of this message acts, while the later ones are taken ahead.
const ACTOR: usize = 6;

/// Gives `test` two tabs, and a message for each of these keys.
fn with_backlog(keys: impl IntoIterator<Item = usize> + Clone, test: impl Fn(&Rc<World>, [Rc<Tab>; 2])) {
    for seed in 1..=5 {
        let world = World::new(seed, false);
        let tabs = [(); 2].map(|()| world.open_tab().unwrap());
        for key in keys.clone() {
            world.run(tabs[0].id, Rc::clone(&tabs[0]).enqueue(format!("key-{key}"), 5.0)).unwrap().unwrap();
        }
        test(&world, tabs);
        world.close();
    }
}

/// Returns the messages of all calls.
fn commit(world: &World, messages: usize) -> Vec<usize> {
    world.until("the messages are done", || world.ledger.borrow().committed.len() == messages).unwrap();
    world.ledger.borrow().calls.clone()
}

/// Handles `messages`. [`ACTOR`] does `act`, at a moment when earlier handlers have not committed.
fn act_ahead(tab: &Rc<Tab>, messages: usize, act: impl AsyncFn() + 'static) -> Vec<usize> {
    tab.activate(1, async move |tab, message, _| {
        if message == ACTOR {
            assert!(tab.world.ledger.borrow().open.len() > 1, "nothing is taken ahead");
            act().await;
        }
        true
    });
    commit(&tab.world, messages)
}

#[test]
fn quick_handlers_share_their_storage_transactions() {
    for max_readers in [1, 8] {
        with_backlog(0..200, |world, [tab, _]| {
            tab.faults.reset_counts();
            tab.activate(max_readers, async |_, _, _| true);
            assert_eq!(commit(world, 200).len(), 200);
            let (transactions, reads) = (tab.faults.calls(Operation::Begin), tab.faults.reads());
            assert!(transactions <= 25 && reads <= 150, "{transactions} storage transactions, {reads} reads");
        });
    }
}

#[test]
fn keys_whose_messages_follow_each_other_cost_no_attempt_to_look_ahead() {
    with_backlog((0..100).map(|number| number / 5), |world, [tab, _]| {
        tab.faults.reset_counts();
        tab.activate(1, async |_, _, _| true);
        commit(world, 100);
        let transactions = tab.faults.calls(Operation::Begin);
        assert!(transactions <= 105, "{transactions} storage transactions");
    });
}

#[test]
fn further_readers_start_when_a_handler_turns_slow() {
    with_backlog(0..60, |world, [tab, _]| {
        tab.activate(3, async |tab, message, _| {
            if message == 40 {
                assert!(tab.world.ledger.borrow().open.len() > 3, "nothing is taken ahead");
            }
            if message >= 40 {
                std::future::pending::<()>().await;
            }
            true
        });
        commit(world, 40);
        let began = world.now();
        world.until("three handlers run", || world.ledger.borrow().running.len() == 3).unwrap();
        assert!(world.now() - began < 100.0);
    });
}

#[test]
fn one_reader_gets_the_oldest_message_first_and_a_key_waits_for_its_commit() {
    with_backlog((0..200).map(|number| number * number % 97 % 23), |world, [tab, _]| {
        let most_open = Rc::new(Cell::new(0));
        let noted = Rc::clone(&most_open);
        tab.activate(1, async move |tab, message, _| {
            let ledger = tab.world.ledger.borrow();
            let is_of_key = |(_, open): &&(_, usize)| ledger.keys[*open] == ledger.keys[message];
            assert_eq!(ledger.open.iter().filter(is_of_key).count(), 1);
            noted.set(noted.get().max(ledger.open.len()));
            true
        });
        assert_eq!(commit(world, 200), Vec::from_iter(0..200));
        assert!(most_open.get() > 3);
    });
}

#[test]
fn a_cancel_from_any_tab_counts_a_message_that_is_only_taken_ahead() {
    for caller in 0..2 {
        with_backlog(0..30, |_, tabs| {
            let caller = Rc::clone(&tabs[caller]);
            let cancel = async move || assert!(Rc::clone(&caller).cancel(ACTOR + 1).await.unwrap());
            assert!(!act_ahead(&tabs[0], 29, cancel).contains(&(ACTOR + 1)));
        });
    }
}

#[test]
fn a_higher_priority_from_any_tab_overtakes_the_messages_that_are_taken_ahead() {
    for caller in 0..2 {
        with_backlog(0..30, |_, tabs| {
            let caller = Rc::clone(&tabs[caller]);
            let enqueue = async move || _ = Rc::clone(&caller).enqueue("urgent".into(), 9.0).await.unwrap();
            assert_eq!(act_ahead(&tabs[0], 31, enqueue)[ACTOR..ACTOR + 3], [ACTOR, 30, ACTOR + 1]);
        });
    }
}

#[test]
fn a_handler_sees_the_earlier_messages_as_done_and_the_later_ones_as_untouched() {
    with_backlog(0..30, |_, [tab, _]| {
        let reader = Rc::clone(&tab);
        act_ahead(&tab, 30, async move || {
            let rows = Rc::clone(&reader).pending().await.unwrap();
            assert_eq!(rows.len(), 30 - ACTOR);
            assert!(rows[0].is_running());
            assert!(rows[1..].iter().all(|row| !row.is_running() && !row.may_be_applied()));
        });
    });
}

#[test]
fn a_slow_handler_keeps_only_its_own_key_from_other_tabs_and_the_earlier_ones_commit() {
    with_backlog((0..30).chain([ACTOR]), |world, [tab, other]| {
        tab.activate(1, async |tab, message, _| {
            if message == ACTOR {
                assert!(tab.world.ledger.borrow().open.len() > 1, "nothing is taken ahead");
                tab.sleep(600_000.0).await;
            }
            true
        });
        commit(world, ACTOR);
        other.activate(1, async |_, _, _| true);
        assert_eq!(commit(world, 29), Vec::from_iter(0..30));
        assert_eq!(commit(world, 31), Vec::from_iter(0..31));
    });
}

#[test]
fn another_tab_that_receives_gets_the_next_message() {
    with_backlog(0..30, |_, [tab, other]| {
        act_ahead(&tab, 29, async move || {
            let rows = other.broker.receive(QUEUE, ReceiveOptions::default(), None).await.unwrap();
            assert_eq!(rows[0].bodies.item(0).number(), Some(ACTOR as f64 + 1.0));
        });
    });
}

#[test]
fn a_stop_gives_back_the_messages_that_are_taken_ahead() {
    with_backlog(0..30, |world, [tab, other]| {
        let stopper = Rc::clone(&tab);
        act_ahead(&tab, ACTOR + 1, async move || stopper.activation.get().unwrap().stop());
        let rows = world.run(other.id, Rc::clone(&other).pending()).unwrap().unwrap();
        assert_eq!(rows.len(), 30 - ACTOR - 1);
        assert!(rows.iter().all(|row| !row.may_be_applied()));
    });
}

#[test]
fn a_message_that_crashes_every_tab_fails_alone_and_the_others_repeat_at_most_once() {
    with_backlog(0..30, |world, _| {
        let crashes = Rc::new(Cell::new(false));
        while world.ledger.borrow().committed.len() < 29 {
            let tab = world.open_tab().unwrap();
            let noted = Rc::clone(&crashes);
            tab.activate(1, async move |_, message, _| {
                if message == ACTOR {
                    noted.set(true);
                    std::future::pending::<()>().await;
                }
                true
            });
            world.until("it ends", || crashes.take() || world.ledger.borrow().committed.len() == 29).unwrap();
            tab.crash();
        }
        let last = world.open_tab().unwrap();
        let rows = world.run(last.id, Rc::clone(&last).pending()).unwrap().unwrap();
        assert_eq!(Vec::from_iter(rows.iter().map(|row| row.state)), [PendingState::Failed]);
        let ledger = world.ledger.borrow();
        assert_eq!(ledger.attempts(ACTOR), 20);
        assert_eq!((0..ACTOR).map(|message| ledger.attempts(message)).max(), Some(2));
        assert!((ACTOR + 1..30).all(|message| ledger.attempts(message) == 1));
    });
}
