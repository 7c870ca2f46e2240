//! END of a side with many runs: its rows are gone at once, and from the disk in time.

use pocket_broker::engine::EndResult;
use pocket_broker::engine::body::{Body, Value};
use pocket_broker::engine::definitions::Status;
use pocket_broker::engine::error::{Error, ErrorCode};
use pocket_broker::engine::store::{Fault, Operation, StoreName};

use super::super::support::host::tick;
use super::super::support::shop::{Dialog, Shop, archived};

/// 600 retained runs of one row each.
async fn many_runs(shop: &Shop) -> Dialog {
    shop.retain("kitchen", true).await;
    let dialog = shop.order("m1").await;
    let body = |number: u32| Body {
        value: Value::from(f64::from(number)).into(),
        packing: 0,
        size: if number.is_multiple_of(100) { 70_000.0 } else { 60_000.0 },
    };
    let messages = (0..600).map(|number| shop.message_of("Note", body(number))).collect();
    shop.broker.send(vec![dialog.initiator.clone()], messages, Default::default()).await.expect("they can be sent");
    shop.receive("kitchen").await;
    assert!(shop.records_in(StoreName::Messages).await > 512);
    dialog
}

/// The EndDialog at the other side stays.
async fn until_swept(shop: &Shop) {
    until_swept_except(shop, 0).await;
}

async fn until_swept_except(shop: &Shop, bodies: u64) {
    for _ in 0..2_000 {
        if shop.records_in(StoreName::Messages).await == 1 && shop.records_in(StoreName::Bodies).await == bodies {
            return;
        }
        tick().await;
    }
    panic!("{} runs are left", shop.records_in(StoreName::Messages).await);
}

#[apply(mount)]
async fn an_end_hides_many_runs_at_once_and_a_sweep_deletes_them_later(shop: &Shop) {
    let dialog = many_runs(shop).await;
    assert_eq!(shop.end(&dialog.target).await, EndResult { discarded: 0, archived: 0 });
    assert_eq!(shop.rows("kitchen").await, [""; 0]);
    assert_eq!(shop.queue("kitchen").await.retained, 0);
    assert_eq!(shop.receive("kitchen").await, [""; 0]);
    shop.assert_sound().await;
    until_swept(shop).await;
    shop.assert_sound().await;
    assert_eq!(shop.receive("counter").await, ["0 EndDialog 0"]);
}

#[apply(mount)]
async fn an_endpoint_whose_end_dialog_is_held_is_swept_too(shop: &Shop) {
    let dialog = many_runs(shop).await;
    shop.switch("counter", Status::Off).await;
    shop.end(&dialog.target).await;
    assert_eq!(shop.state(&dialog.target).await, "DO");
    shop.assert_sound().await;
    until_swept(shop).await;
    shop.switch("counter", Status::On).await;
    assert_eq!(shop.receive("counter").await, ["0 EndDialog 0"]);
    shop.end(&dialog.initiator).await;
}

#[apply(mount)]
async fn a_failed_sweep_is_finished_when_another_tab_opens(shop: &Shop) {
    let dialog = many_runs(shop).await;
    // Its sweep fails in the middle.
    shop.faults.plan(
        Operation::GetKeys,
        3,
        Fault::Fail(Error::new(ErrorCode::StorageUnavailable, "The disk is on fire.")),
    );
    shop.end(&dialog.target).await;
    while shop.faults.calls(Operation::GetKeys) < 3 {
        tick().await;
    }
    let left = shop.records_in(StoreName::Messages).await;
    assert!(left > 0, "it has not finished");
    shop.assert_sound().await;
    let other = shop.another_tab().await;
    until_swept(shop).await;
    other.close().await;
}

#[apply(mount)]
async fn a_sweep_stopped_by_suspend_continues_after_restore(shop: &Shop) {
    let dialog = many_runs(shop).await;
    // In the middle of the second slice.
    shop.faults.plan(Operation::GetKeys, 3, Fault::Delay);
    shop.end(&dialog.target).await;
    while shop.faults.held() == 0 {
        tick().await;
    }
    shop.broker.suspend();
    shop.faults.release();
    for _ in 0..50 {
        tick().await;
    }
    assert!(shop.records_in(StoreName::Messages).await > 1, "it has not finished");
    shop.broker.restore();
    until_swept(shop).await;
}

#[apply(mount)]
async fn many_runs_are_archived_before_they_are_swept(shop: &Shop) {
    let dialog = many_runs(shop).await;
    let ended = shop.broker.end_conversation(&dialog.target, archived()).await.expect("it can be ended");
    assert_eq!(ended, EndResult { discarded: 0, archived: 601 });
    // The archive keeps the six large bodies.
    until_swept_except(shop, 6).await;
    assert_eq!(shop.broker.purge_archive(f64::MAX).await.expect("it can be purged"), 601);
}
