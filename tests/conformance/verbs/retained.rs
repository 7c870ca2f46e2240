//! `select`, `count` and `retained` inside a transaction: they show what its commit would leave.

use std::rc::Rc;

use pocket_broker::engine::body::Body;
use pocket_broker::engine::definitions::Status;
use pocket_broker::engine::error::{ErrorCode, Result};
use pocket_broker::engine::{
    BeginDialog, Delay, Destination, EndOptions, Extent, Failure, FailureKind, Message, ReceiveOptions, Recoverability,
    Report, RowFilter, Rows, Thrown, Transaction,
};

use super::super::support::chance::{Chance, rounds};
use super::super::support::shop::{
    Dialog, Shop, archived, begin, cleanup, dialog_of, keyed, named, receive, refused, send, show_all, show_body,
    show_message, top_of, with_error,
};

fn of(handle: &Rc<str>) -> RowFilter {
    RowFilter { conversation: Some(Rc::clone(handle)), ..RowFilter::default() }
}

fn of_group(group: &Rc<str>) -> RowFilter {
    RowFilter { group: Some(Rc::clone(group)), ..RowFilter::default() }
}

async fn shown(transaction: &Transaction, filter: RowFilter) -> Vec<String> {
    show_all(&transaction.retained(&filter).await.expect("the queue retains"))
}

fn messages(rows: &[Rows]) -> Vec<Message> {
    rows.iter().flat_map(Rows::messages).collect()
}

/// Every field of the rows. In a browser, `==` would compare an Error's body by identity.
fn printed(rows: &[Message]) -> String {
    format!("{rows:?}")
}

#[apply(mount)]
async fn it_has_the_message_in_hand_and_the_reply_which_other_readers_lack(shop: &Shop) {
    shop.retain("kitchen", true).await;
    let dialog = shop.order("soup").await;
    shop.send(&dialog.initiator, "Order", "tea").await;
    let transaction = begin(shop);
    transaction.receive("kitchen", top_of(1)).await.expect("the queue is on");
    send(shop, &transaction, &dialog.target, "Confirm", "ok").await.expect("it may be sent");

    assert_eq!(shown(&transaction, of(&dialog.target)).await, ["0 Order 0 soup", "3 Confirm 0 ok"]);
    assert_eq!(shop.rows("kitchen").await, ["1 Order 0 soup", "1 Order 1 tea"]);
    transaction.rollback();
    assert_eq!(shown(&begin(shop), of(&dialog.target)).await, [""; 0]);
    refused(transaction.retained(&of(&dialog.target)).await, ErrorCode::TransactionClosed);
}

async fn selected(transaction: &Transaction, queue: &str, filter: &RowFilter) -> Vec<Rows> {
    let rows = transaction.select(queue, filter, None, Extent::All).await.expect("it can be read").rows;
    let count = transaction.count(queue, filter).await.expect("it can be counted");
    assert_eq!(usize::try_from(count), Ok(messages(&rows).len()), "{filter:?}");
    rows
}

#[apply(mount)]
async fn select_and_count_see_the_transactions_own_sends_and_receives(shop: &Shop) {
    let dialog = shop.order("soup").await;
    shop.send(&dialog.initiator, "Order", "tea").await;
    let (transaction, all) = (begin(shop), RowFilter::default());
    assert_eq!(show_all(&selected(&transaction, "kitchen", &all).await), ["1 Order 0 soup", "1 Order 1 tea"]);
    transaction.receive("kitchen", top_of(1)).await.expect("the queue is on");
    send(shop, &transaction, &dialog.target, "Confirm", "ok").await.expect("it may be sent");
    shop.send(&dialog.initiator, "Order", "cake").await;

    assert_eq!(show_all(&selected(&transaction, "kitchen", &all).await), ["1 Order 1 tea", "1 Order 2 cake"]);
    assert_eq!(show_all(&selected(&transaction, "counter", &all).await), ["1 Confirm 0 ok"]);
    refused(transaction.count("kichen", &all).await, ErrorCode::QueueNotFound);
    assert_eq!((shop.rows("kitchen").await.len(), shop.rows("counter").await.len()), (3, 0));
    transaction.rollback();
    refused(transaction.count("kitchen", &all).await, ErrorCode::TransactionClosed);
}

#[apply(mount)]
async fn the_pages_of_select_repeat_no_row_and_lack_later_calls(shop: &Shop) {
    let numbered = |numbers: std::ops::Range<u32>| numbers.map(|n| shop.message("DEFAULT", &n.to_string())).collect();
    for reverse in [false, true] {
        shop.enqueue_many("kitchen", 0..300, keyed("stored")).await;
        let transaction = begin(shop);
        transaction.enqueue("kitchen", numbered(300..900), keyed("own")).await.expect("there is room");
        let (filter, mut position, mut seen) = (RowFilter { reverse, ..RowFilter::default() }, None, Vec::new());
        for pages in 0.. {
            let page =
                transaction.select("kitchen", &filter, position.as_deref(), Extent::Page).await.expect("it is open");
            seen.extend(messages(&page.rows).iter().map(|row| show_body(&row.body)).filter(|body| body != "other"));
            position = page.next;
            if position.is_none() {
                break;
            }
            transaction.enqueue("kitchen", numbered(900..901), keyed("own")).await.expect("there is room");
            if pages < 4 {
                shop.enqueue_key("kitchen", "stored", "other").await;
            }
        }
        if reverse {
            seen.reverse();
        }
        assert_eq!(seen, Vec::from_iter((0..900).map(|n| n.to_string())));
        transaction.rollback();
        shop.broker.cancel_pending("kitchen", &Default::default(), None, false).await.expect("nothing is running");
    }
}

#[apply(mount)]
async fn select_equals_the_queue_after_the_commit(shop: &Shop) {
    let mut chance = Chance::new(2);
    let (mut handles, mut compared) = (Vec::new(), 0);
    for round in 0..rounds(400) {
        shop.retain("house", chance.one_in(2)).await;
        let transaction = begin(shop);
        for _ in 0..chance.below(10) {
            handles.extend(random_call(shop, &transaction, &mut chance, &handles).await.ok().flatten());
        }
        handles.drain(..handles.len().saturating_sub(4));
        let filter = RowFilter {
            reverse: chance.one_in(2),
            limit: chance.one_in(2).then_some(5.0),
            status: chance.one_in(2).then(|| vec![1.0]),
            conversation: chance.pick(&handles).filter(|_| chance.one_in(4)),
            ..RowFilter::default()
        };
        let expected = messages(&selected(&transaction, "house", &filter).await);
        transaction.commit().await.expect("nothing has interfered");

        // A new lane gets its ids in the commit.
        let shown = |rows: &[Message]| Vec::from_iter(rows.iter().map(|row| (row.queuing_order, show_message(row))));
        assert_eq!(shown(&expected), shown(&shop.messages("house", filter).await), "round {round}");
        compared += expected.len();
    }
    assert!(compared > 100, "only {compared} rows were compared");
}

/// One call on a queue that has both ends of each dialog. Many are refused, which must leave no trace.
async fn random_call(
    shop: &Shop,
    tx: &Transaction,
    chance: &mut Chance,
    handles: &[Rc<str>],
) -> Result<Option<Rc<str>>> {
    let handle = chance.pick(handles).unwrap_or_default();
    let size = if chance.one_in(4) { 70_000.0 } else { 64.0 };
    let body = Body { size, ..Body::small(chance.next().to_string().as_str().into()) };
    let message = shop.message_of(if chance.one_in(3) { "Order" } else { "Note" }, body);
    match chance.below(16) {
        0 | 1 => {
            let related_conversation = chance.pick(handles).filter(|_| chance.one_in(2)).map(|other| other.to_string());
            let begun = tx.begin_dialog(BeginDialog { related_conversation, ..dialog_of("Front", "Back") }).await?;
            return Ok(Some(begun.handle));
        }
        2..=6 => drop(tx.send(vec![handle], vec![message], Default::default()).await?),
        7..=9 => drop(tx.receive("house", if chance.one_in(2) { top_of(1) } else { ReceiveOptions::default() }).await?),
        10 => tx.begin_conversation_timer(&handle, Some(0.0), named("t", None)).await?,
        11 => drop(tx.send(vec![handle], vec![message], Delay::After(0.0).into()).await?),
        12 => {
            tx.move_conversation(&handle, Destination::Conversation(chance.pick(handles).unwrap_or_default())).await?
        }
        13 => drop(tx.enqueue("house", vec![shop.message_of("DEFAULT", message.body)], keyed("k")).await?),
        14 => {
            let options = if chance.one_in(2) { with_error(1.0, "no") } else { EndOptions::default() };
            tx.end_conversation(&handle, options).await?;
        }
        _ => {}
    }
    Ok(None)
}

#[apply(mount)]
async fn it_equals_what_select_and_the_archive_have_after_the_commit(shop: &Shop) {
    shop.retain("house", true).await;
    let mut chance = Chance::new(1);
    let mut compared = 0;
    for round in 0..rounds(1_500) {
        let mut before = shop.endpoints(Default::default()).await;
        before.retain(|endpoint| &*endpoint.service != "error");
        let mut handles: Vec<_> = before.iter().map(|endpoint| Rc::clone(&endpoint.conversation_handle)).collect();
        let transaction = begin(shop);
        for _ in 0..chance.below(10) {
            let begun = random_call(shop, &transaction, &mut chance, &handles).await;
            handles.extend(begun.ok().flatten());
        }

        let reverse = chance.one_in(2);
        let message_type = chance.one_in(4).then(|| Rc::from("Note"));
        let groups = before.iter().map(|endpoint| of_group(&endpoint.conversation_group_id));
        let mut expected = Vec::new();
        for filter in handles.iter().map(of).chain(groups) {
            let filter = RowFilter { reverse, message_type: message_type.clone(), ..filter };
            expected.push((messages(&transaction.retained(&filter).await.expect("it exists")), filter));
        }
        let ended = chance.pick(&handles).filter(|_| chance.one_in(3));
        let is_archived = match &ended {
            Some(handle) => transaction.end_conversation(handle, archived()).await.is_ok(),
            None => false,
        };
        transaction.commit().await.expect("nothing has interfered");

        for (mut rows, filter) in expected {
            let filter = RowFilter { status: Some(vec![0.0, 3.0]), ..filter };
            if !is_archived {
                assert_eq!(printed(&rows), printed(&shop.messages("house", filter).await), "round {round}");
            } else if filter.conversation == ended {
                let mut archive =
                    shop.broker.archive(&filter, None, Extent::All).await.expect("the archive is readable");
                archive.rows.retain(|rows| rows.cause.is_none());
                // The archive lists an undelivered message in place of its retained copy.
                let undelivered = RowFilter { status: Some(vec![4.0]), ..filter };
                let undelivered = shop.broker.archive(&undelivered, None, Extent::All).await.expect("it is readable");
                let undelivered = messages(&undelivered.rows);
                rows.retain(|row| undelivered.iter().all(|other| other.message_id != row.message_id));
                // The archive numbers new rows without those of other conversations.
                let unordered = |rows: &[Message]| {
                    printed(&Vec::from_iter(rows.iter().map(|row| Message { queuing_order: 0, ..row.clone() })))
                };
                assert_eq!(unordered(&rows), unordered(&messages(&archive.rows)), "round {round}");
            } else {
                continue;
            }
            compared += rows.len();
        }
        shop.pass(1.0).await;
        for endpoint in shop.endpoints(Default::default()).await.iter().rev().skip(8) {
            // It may have gone with its peer.
            let _ = shop.broker.end_conversation(&endpoint.conversation_handle, cleanup()).await;
        }
        if chance.one_in(20) {
            shop.switch("house", Status::Off).await;
            shop.switch("house", Status::On).await;
        }
    }
    assert!(compared > 300, "only {compared} rows were compared");
}

#[apply(mount)]
async fn it_refuses_a_queue_without_retention_and_what_is_no_handle(shop: &Shop) {
    let dialog = shop.order("soup").await;
    let transaction = begin(shop);
    let error = refused(transaction.retained(&of(&dialog.target)).await, ErrorCode::InvalidArgument);
    assert!(error.to_string().contains("\"kitchen\"") && error.to_string().contains("retention"), "{error}");
    refused(transaction.retained(&of(&dialog.id)).await, ErrorCode::InvalidArgument);
    refused(transaction.retained(&of_group(&"kitchen".into())).await, ErrorCode::InvalidArgument);
    refused(transaction.retained(&RowFilter::default()).await, ErrorCode::InvalidArgument);
    let ended = shop.begin().await.handle;
    shop.clean_up(&ended).await;
    refused(transaction.retained(&of_group(&ended)).await, ErrorCode::GroupNotFound);

    let other_tab = shop.another_tab().await;
    let retention = pocket_broker::engine::definitions::QueueOptions { retention: Some(true), ..Default::default() };
    other_tab.alter_queue("kitchen", retention).await.expect("the queue exists");
    receive(&transaction, "kitchen").await;
    assert_eq!(shown(&transaction, of_group(&dialog.target)).await, ["0 Order 0 soup"]);
    other_tab.close().await;
}

#[apply(mount)]
async fn a_message_that_the_handler_has_failed_is_not_in_it(shop: &Shop) {
    shop.retain("kitchen", true).await;
    let dialog = shop.order("soup").await;
    shop.send(&dialog.initiator, "Order", "tea").await;
    let transaction = begin(shop);
    let received = messages(&transaction.receive("kitchen", ReceiveOptions::default()).await.expect("it is on"));
    let failure = Failure {
        kind: FailureKind::Ordinary,
        error: Thrown { name: "Error".into(), message: "no tea".into(), code: None },
        message_id: Rc::clone(&received[1].message_id),
        queue: "kitchen".into(),
        stack: "".into(),
        endpoint: "".into(),
    };
    transaction.fail_message(failure, Recoverability::default(), Report::default(), false).expect("it is in the batch");

    assert_eq!(shown(&transaction, of(&dialog.target)).await, ["0 Order 0 soup"]);
    transaction.commit().await.expect("nothing has interfered");
    assert_eq!(shop.rows("kitchen").await, ["0 Order 0 soup", "1 Order 1 tea"]);
    assert_eq!(transaction.counted_failures().len(), 1);
}

#[apply(mount)]
async fn it_reads_nothing_of_other_conversations(shop: &Shop) {
    shop.retain("counter", true).await;
    let dialog = shop.order("soup").await;
    let cost = async |filter| shop.records_read(shown(&begin(shop), filter)).await;
    let alone = [cost(of(&dialog.initiator)).await, cost(of_group(&dialog.initiator)).await];
    for _ in 0..50 {
        shop.order("tea").await;
    }
    assert_eq!([cost(of(&dialog.initiator)).await, cost(of_group(&dialog.initiator)).await], alone);
}

/// The counter has sent an order, and has yet to receive the reply.
async fn confirmed(shop: &Shop) -> Dialog {
    shop.retain("counter", true).await;
    let dialog = shop.order("soup").await;
    shop.send(&dialog.target, "Confirm", "ok").await;
    dialog
}

#[apply(mount)]
async fn it_keeps_other_readers_from_the_group(shop: &Shop) {
    let dialog = confirmed(shop).await;
    let (transaction, other_tab) = (begin(shop), shop.another_tab().await);
    assert_eq!(shown(&transaction, of(&dialog.initiator)).await, ["3 Order 0 soup"]);
    assert_eq!(shop.receive("counter").await, [""; 0]);
    assert!(other_tab.receive("counter", top_of(1), None).await.expect("it is on").is_empty());
    transaction.rollback();
    assert_eq!(shop.receive("counter").await, ["0 Confirm 0 ok"]);
    other_tab.close().await;
}

#[apply(mount)]
async fn the_commit_is_refused_if_a_reader_has_passed_the_lock(shop: &Shop) {
    let other_tab = shop.tab_without_locks().await;
    for (filter, is_timer) in [(of as fn(&Rc<str>) -> RowFilter, false), (of_group, false), (of, true)] {
        let dialog = confirmed(shop).await;
        if is_timer {
            shop.receive_from("counter", &dialog.initiator).await;
            shop.timer_of(&dialog.initiator, 1.0, "").await;
            shop.pass(1.0).await;
        }
        let transaction = begin(shop);
        shown(&transaction, filter(&dialog.initiator)).await;
        assert_eq!(other_tab.receive("counter", top_of(1), None).await.expect("it is on").len(), 1);
        send(shop, &transaction, &dialog.initiator, "Note", "undo").await.expect("it may be sent");
        refused(transaction.commit().await, ErrorCode::Conflict);
    }
    other_tab.close().await;
}

#[apply(mount)]
async fn the_send_of_another_refuses_only_a_commit_that_ends_the_conversation(shop: &Shop) {
    for ends in [false, true] {
        let dialog = confirmed(shop).await;
        let transaction = begin(shop);
        send(shop, &transaction, &dialog.initiator, "Note", "before").await.expect("it may be sent");
        shown(&transaction, of_group(&dialog.initiator)).await;
        shop.send(&dialog.initiator, "Order", "tea").await;
        if ends {
            transaction.end_conversation(&dialog.initiator, EndOptions::default()).await.expect("it can be ended");
            refused(transaction.commit().await, ErrorCode::Conflict);
        } else {
            transaction.commit().await.expect("the send counts as later");
        }
    }
}

#[apply(mount)]
async fn an_arrival_and_the_transactions_own_calls_refuse_no_commit(shop: &Shop) {
    let dialog = confirmed(shop).await;
    let transaction = begin(shop);
    shown(&transaction, of(&dialog.initiator)).await;
    receive(&transaction, "counter").await;
    shown(&transaction, of_group(&dialog.initiator)).await;
    shop.send(&dialog.target, "Note", "late").await;
    send(shop, &transaction, &dialog.initiator, "Note", "undo").await.expect("it may be sent");
    transaction.end_conversation(&dialog.initiator, EndOptions::default()).await.expect("it can be ended");
    transaction.commit().await.expect("it has seen every retained row");
    assert_eq!(shop.dropped().len(), 1, "the unread message is reported");
}

#[apply(mount)]
async fn select_takes_no_lock_but_no_end_deletes_a_retained_row_that_it_has_missed(shop: &Shop) {
    let dialog = confirmed(shop).await;
    let (goes_on, ends) = (begin(shop), begin(shop));
    for transaction in [&goes_on, &ends] {
        selected(transaction, "counter", &of(&dialog.initiator)).await;
    }
    assert_eq!(shop.receive("counter").await, ["0 Confirm 0 ok"]);
    send(shop, &goes_on, &dialog.initiator, "Note", "more").await.expect("it may be sent");
    ends.end_conversation(&dialog.initiator, EndOptions::default()).await.expect("it can be ended");
    refused(ends.commit().await, ErrorCode::Conflict);
    goes_on.commit().await.expect("it deletes nothing");
}
