//! A long transmission queue is never read or changed all at once.

use std::rc::Rc;

use futures_util::future::join_all;
use pocket_broker::engine::body::Body;
use pocket_broker::engine::store::{Operation, StoreName};
use pocket_broker::engine::{Extent, SendResult};

use super::super::support::custom_store::settle;
use super::super::support::remote::{Far, deliver_one};
use super::super::support::shop::{Shop, dialog_of};
use super::super::support::transport::{Told, Wire, acknowledged};
use super::outgoing::{MINUTE, far, wire};

/// The length of each page. Together they are the whole queue.
async fn pages(shop: &Shop) -> Vec<usize> {
    let (mut lengths, mut rows, mut position) = (Vec::new(), Vec::new(), None);
    loop {
        let page = shop.broker.transmission_queue(None, position.as_deref(), Extent::Page).await.expect("it is open");
        lengths.push(page.rows.len());
        rows.extend(page.rows);
        position = page.next;
        if position.is_none() {
            assert_eq!(rows, shop.transmission().await);
            return lengths;
        }
    }
}

#[apply(mount)]
async fn the_queue_is_read_in_pages(shop: &Shop) {
    let local = shop.order("m0").await;
    shop.switch("kitchen", pocket_broker::engine::definitions::Status::Off).await;
    shop.send_many(&local.initiator, "Note", 0..300).await;
    for numbers in [300..512, 512..800] {
        shop.send_many(&far(shop, "Elsewhere").await, "Order", numbers).await;
    }
    assert_eq!(pages(shop).await, [256, 256, 256, 32]);
    let bodies = shop.transmission().await.into_iter().filter_map(|row| row.body.text());
    assert!(bodies.eq((0..800).map(|number| number.to_string())));
}

#[apply(mount)]
async fn a_page_ends_after_four_mebibytes(shop: &Shop) {
    let large = |_| shop.message_of("Note", Body { size: 2_097_152.0, ..Body::small("large".into()) });
    let to = vec![far(shop, "Elsewhere").await];
    shop.broker.send(to, (0..3).map(large).collect(), Default::default()).await.expect("it can be sent");
    assert_eq!(pages(shop).await, [2, 1]);
    assert_eq!(shop.outside().await, ["Note 0 large", "Note 1 large", "Note 2 large"]);
}

#[apply(mount)]
async fn acknowledging_a_batch_does_not_read_each_message_separately(shop: &Shop) {
    shop.send_many(&far(shop, "Elsewhere").await, "Order", 0..51).await;
    shop.faults.reset_counts();
    let wire = wire(shop, "Elsewhere");
    settle().await;
    assert_eq!((wire.calls().len(), shop.faults.reads_of(StoreName::Messages)), (2, 4));
}

#[apply(mount)]
async fn at_most_ten_thousand_messages_are_sent_without_acknowledgement(shop: &Shop) {
    let begun = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("nobody is contacted");
    shop.send_many(&begun.handle, "Order", 0..10_010).await;
    let wire = Wire::default();
    wire.next(Told::Each(acknowledged()));
    wire.always(Told::Each(SendResult::Accepted(MINUTE)));
    shop.broker.route("Elsewhere", Rc::new(wire.clone()), 6_000).expect("there is none yet");
    settle().await;
    assert_eq!(wire.envelopes().iter().map(Vec::len).collect::<Vec<_>>(), [1, 6_000, 4_000]);
    deliver_one(shop, Far::target_of(shop, &begun).acknowledges(2)).await;
    settle().await;
    assert_eq!(wire.calls(), [["Order 10001 10001", "Order 10002 10002"]]);
}

#[apply(mount)]
async fn l19_a_clock_set_back_ends_retry_waits_one_page_at_a_time(shop: &Shop) {
    let handles = join_all((0..260).map(|_| far(shop, "Elsewhere"))).await;
    join_all(handles.iter().map(|handle| shop.send(handle, "Order", "m"))).await;
    let wire = Wire::default();
    wire.always(Told::Each(SendResult::Retry { after: Some(MINUTE), reason: "busy".into() }));
    let route = shop.broker.route("Elsewhere", Rc::new(wire), 50).expect("there is none yet");
    shop.pass(0.0).await;
    shop.broker.remove_route(route);
    settle().await;
    let waiting = async || shop.transmission().await.iter().filter(|row| row.next_attempt.is_some()).count();
    assert_eq!(waiting().await, 260);
    shop.faults.reset_counts();
    shop.pass(-60.0 * MINUTE).await;
    assert_eq!(shop.faults.calls(Operation::Change), 3, "two pages, and the note that it is done");
    assert_eq!(waiting().await, 0);
}
