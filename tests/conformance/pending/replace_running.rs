//! A message that is replaced or cancelled while it runs gets no further attempt.

use pocket_broker::engine::FailedFilter;

use super::outcomes::{keep, outcomes};
use super::*;

/// "old" runs in `tab`, and "child" waits for it.
async fn start(shop: &Shop, tab: &Broker) -> Rc<Transaction> {
    keep(shop, 0.0).await;
    keep(shop, 1e9).await;
    enqueue(shop, "old", expiring(100.0, keyed("a"))).await;
    enqueue(shop, "child", after(&["a"], keyed("c"))).await;
    handle(tab, 1).await.0
}

/// Returns the outcome of what it replaces.
async fn replace(shop: &Shop, options: EnqueueOptions) -> String {
    format!("a replaced {}", try_enqueue(shop, "new", replacing(options)).await.expect("it is valid")[0])
}

async fn refuse(handler: &Transaction) {
    fail_with(handler, FailureKind::Unrecoverable, Then::ErrorQueue, Report::default()).await;
}

#[apply(mount)]
async fn a_replaced_attempt_that_does_not_commit_ends_as_replaced(shop: &Shop) {
    for how in 0..6 {
        for options in [keyed("a"), delayed("a", 1.0), after(&["a"], keyed("a"))] {
            let handler = start(shop, &shop.broker).await;
            let replaced = replace(shop, options).await;
            let fail = async |kind| drop(fail_with(&handler, kind, Then::Hold, Report::default()).await);
            match how {
                0 => refuse(&handler).await,
                1 => fail(FailureKind::Unrecoverable).await,
                2 => fail(FailureKind::Ordinary).await,
                3 => fail(FailureKind::Later(None)).await,
                4 => handler.fail(None).await,
                _ => handler.withdraw().await,
            }
            assert_eq!(outcomes(shop, &all()).await, [replaced], "{how}");
            assert_eq!(retry_now(&shop.broker, &all()).await, 0);
            shop.assert_sound().await;
            shop.pass(1.0).await;
            assert_eq!(drain(&shop.broker).await, ["new", "child"]);
        }
    }
}

#[apply(mount)]
async fn a_replaced_attempt_that_commits_is_done_and_releases_its_dependents(shop: &Shop) {
    let handler = start(shop, &shop.broker).await;
    replace(shop, delayed("a", 1.0)).await;
    handler.commit().await.expect("the handler wins");
    assert_eq!(outcomes(shop, &all()).await, ["a done"]);
    assert_eq!(drain(&shop.broker).await, ["child"]);
}

#[apply(mount)]
async fn the_dependents_of_a_replaced_attempt_follow_its_last_replacement(shop: &Shop) {
    let handler = start(shop, &shop.broker).await;
    replace(shop, keyed("a")).await;
    let replaced = replace(shop, keyed("a")).await;
    enqueue(shop, "later", delayed("a", 1.0)).await;
    refuse(&handler).await;
    assert_eq!(outcomes(shop, &all()).await, [&*replaced, &*replaced]);
    assert_eq!(drain(&shop.broker).await, ["new", "child"]);
}

#[apply(mount)]
async fn a_replacement_of_another_priority_that_is_done_first_releases_the_dependents(shop: &Shop) {
    let handler = start(shop, &shop.broker).await;
    let replaced = replace(shop, EnqueueOptions { priority: 9.0, ..keyed("a") }).await;
    assert_eq!(drain(&shop.broker).await, ["new"]);
    refuse(&handler).await;
    assert_eq!(outcomes(shop, &all()).await, ["a done", &replaced]);
    assert_eq!(drain(&shop.broker).await, ["child"]);
}

#[apply(mount)]
async fn a_replacement_that_is_cancelled_first_puts_the_dependents_on_hold(shop: &Shop) {
    let handler = start(shop, &shop.broker).await;
    let replaced = replace(shop, keyed("a")).await;
    assert_eq!(cancel(&shop.broker, &key("a")).await, 1);
    refuse(&handler).await;
    assert_eq!(outcomes(shop, &key("a")).await, ["a cancelled false", &replaced]);
    assert_eq!(states(&shop.broker, &all()).await, ["child failed"]);
}

#[apply(mount)]
async fn a_running_message_stays_if_its_replacement_waits_for_its_dependent(shop: &Shop) {
    let handler = start(shop, &shop.broker).await;
    replace(shop, after(&["c"], keyed("a"))).await;
    refuse(&handler).await;
    assert_eq!(retry_now(&shop.broker, &all()).await, 1);
    assert_eq!(drain(&shop.broker).await, ["old", "child", "new"]);
}

#[apply(mount)]
async fn a_whole_batch_is_replaced_with_its_redriven_message(shop: &Shop) {
    shop.retain(QUEUE, true).await;
    enqueue_many(shop, 0..4, keyed("a")).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    retry_now(&shop.broker, &all()).await;
    let (handler, _) = handle(&shop.broker, 3).await;
    replace(shop, keyed("a")).await;
    refuse(&handler).await;
    assert_eq!(shop.queue(QUEUE).await.retained, 0);
    assert_eq!(states(&shop.broker, &all()).await, ["new ready"]);
}

#[apply(mount_with_locks)]
async fn the_replaced_message_of_a_dead_tab_neither_runs_nor_expires(shop: &Shop) {
    for (number, ms) in [(2, 0.0), (3, 100.0)] {
        let tab = shop.another_tab().await;
        let _dead = start(shop, &tab).await;
        let replaced = replace(shop, keyed("a")).await;
        assert_eq!(drain(&shop.broker).await, NONE);
        shop.host_locks().of_tab(number).slip();
        shop.pass(ms).await;
        assert_eq!(drain(&shop.broker).await, ["new", "child"]);
        assert_eq!(outcomes(shop, &key("a")).await, [&replaced, "a done"]);
        tab.close().await;
    }
}

#[apply(mount_with_locks)]
async fn a_replaced_message_that_a_dead_reader_of_the_error_queue_had_is_not_redriven(shop: &Shop) {
    let tab = shop.another_tab().await;
    refuse(&*start(shop, &tab).await).await;
    let dead = tab.begin().expect("it is open");
    dead.receive("error", top_of(1)).await.expect("it is on");
    replace(shop, keyed("a")).await;
    shop.host_locks().of_tab(2).slip();
    shop.broker.return_to_source(&FailedFilter::default()).await.expect("it works");
    assert_eq!(drain(&shop.broker).await, ["new", "child"]);
    tab.close().await;
}

#[apply(mount)]
async fn a_cancelled_attempt_may_commit_but_is_the_last(shop: &Shop) {
    for by in ["all", "key", "id"] {
        for how in 0..5 {
            let handler = start(shop, &shop.broker).await;
            let filter = match by {
                "all" => all(),
                "key" => key("a"),
                _ => id_of(&shop.broker, "old").await,
            };
            assert_eq!(cancel(&shop.broker, &filter).await, u64::from(by == "all"), "it counts only the child");
            let fail = async |kind| drop(fail_with(&handler, kind, Then::Hold, Report::default()).await);
            match how {
                0 => handler.commit().await.expect("the handler wins"),
                1 => refuse(&handler).await,
                2 => fail(FailureKind::Ordinary).await,
                3 => fail(FailureKind::Later(None)).await,
                _ => handler.fail(None).await,
            }
            let (outcome, child) =
                if how == 0 { ("a done", "child ready") } else { ("a cancelled true", "child failed") };
            assert_eq!(outcomes(shop, &key("a")).await, [outcome], "{by} {how}");
            assert_eq!(states(&shop.broker, &all()).await, if by == "all" { vec![] } else { vec![child] });
            shop.assert_sound().await;
            cancel(&shop.broker, &all()).await;
        }
    }
}

#[apply(mount_with_locks)]
async fn only_the_cancelled_message_of_a_batch_gets_no_further_attempt(shop: &Shop) {
    for (number, dies) in [(2, false), (3, true)] {
        let tab = shop.another_tab().await;
        enqueue_many(shop, 0..3, keyed("a")).await;
        let (handler, _) = handle(&tab, 3).await;
        assert_eq!(cancel(&shop.broker, &id_of(&shop.broker, "1").await).await, 0);
        if dies {
            shop.host_locks().of_tab(number).slip();
        } else {
            handler.fail(None).await;
        }
        assert_eq!(drain(&shop.broker).await, ["0", "2"]);
        tab.close().await;
    }
}
