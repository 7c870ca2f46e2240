//! Messages with a variant that one release of the application has and another lacks.

use pocket_broker::client::FailedFilter;
use serde::de::DeserializeOwned;

use crate::support::*;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Narrow {
    Order(u32),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Wide {
    Order(u32),
    Refund { cents: u32 },
    Urgent(Narrow),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Lenient {
    Order(u32),
    #[serde(other)]
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Reply {
    Done,
}

const REFUND: Wide = Wide::Refund { cents: 5 };

async fn kitchen<T: Serialize + DeserializeOwned + 'static>(client: &Client) -> Result<Service<T, Reply>> {
    client.service("Kitchen").accepts(Contract::<T, Reply>::new("Ordering")).await
}

/// Sends on a new conversation.
async fn send(client: &Client, requests: &[Wide]) -> Result<Conversation<Reply, Wide>> {
    kitchen::<Wide>(client).await?;
    let counter = client.service("Counter").initiates(Contract::<Wide, Reply>::new("Ordering")).await?;
    let dialog = counter.begin_dialog("Kitchen").await?;
    for request in requests {
        dialog.send(request).await?;
    }
    Ok(dialog)
}

fn work<T: DeserializeOwned + 'static>(kitchen: &Service<T, Reply>) -> (Worker, Log<T>) {
    let handled = Log::default();
    let log = handled.writer();
    let worker = kitchen.activate_with(async move |message, _| {
        if let DialogEvent::Message(body) = message.body {
            log(body);
        }
        Ok(())
    });
    (worker, handled)
}

#[apply(mount)]
async fn a_skipped_message_stays_ready_and_holds_up_only_its_conversation(shop: Shop) -> Result<()> {
    send(&shop.client, &[Wide::Order(1), REFUND, Wide::Order(2)]).await?;
    send(&shop.client, &[Wide::Order(3)]).await?;
    let older = kitchen::<Narrow>(&shop.client).await?;
    let (worker, handled) = work(&older);
    worker.idle().await?;
    assert_eq!(handled.take(), [Narrow::Order(1), Narrow::Order(3)]);
    let skipped = older.queue().pending().await?.remove(0);
    assert_eq!((skipped.state, skipped.attempts, skipped.due_at), (PendingState::Ready, 0, None));
    assert!(!skipped.may_be_applied && !skipped.is_running);
    assert_has(skipped.last_error.unwrap(), "\"Refund\"");

    let (newer, taken) = work(&kitchen::<Wide>(&shop.client).await?);
    newer.idle().await?;
    assert_eq!(taken.take().first(), Some(&REFUND));
    assert_eq!((older.queue().pending_count().await?, shop.client.failed::<Wide>().await?), (0, vec![]));
    Ok(())
}

#[apply(mount)]
async fn a_dropped_variant_is_listed_and_its_conversation_goes_on_once_it_is_removed(shop: Shop) -> Result<()> {
    send(&shop.client, &[REFUND, REFUND, REFUND, Wide::Order(1)]).await?;
    let next = kitchen::<Narrow>(&shop.client).await?;
    let drained = work(&next).0.drain().await?;
    assert_eq!((drained.handled, drained.failed, drained.remaining), (0, 0, 4));
    let [failed] = &shop.client.failed::<Wide>().await?[..] else { panic!("one message is listed") };
    assert_eq!((&failed.body, failed.state), (&Ok(REFUND), PendingState::Failed));
    assert_has(&failed.dead_letter().unwrap().error, "\"Refund\"");
    assert_eq!(shop.client.discard_failed(failed.id).await?, 1);

    let (worker, handled) = work(&next);
    worker.idle().await?;
    assert_eq!(next.queue().cancel(shop.client.failed::<Wide>().await?[0].id).await?, 1);
    worker.idle().await?;
    assert_eq!(shop.client.discard_failed(FailedFilter::all()).await?, 1);
    worker.idle().await?;
    assert_eq!(handled.take(), [Narrow::Order(1)]);
    Ok(())
}

#[apply(mount)]
async fn the_error_of_a_lifetime_passes_a_skipped_message(shop: Shop) -> Result<()> {
    send(&shop.client, &[]).await?;
    let counter = shop.client.service("Counter").initiates(Contract::<Wide, Reply>::new("Ordering")).await?;
    counter.begin_dialog("Kitchen").lifetime(secs(5)).await?.send(&REFUND).await?;
    let older = kitchen::<Narrow>(&shop.client).await?;
    let _worker = older.activate_with(async |message, tx| Ok(tx.end(message.conversation).await?));
    shop.clock.advance(secs(4)).await;
    assert_eq!(older.queue().pending_count().await?, 1);
    shop.clock.advance(secs(1)).await;
    assert_eq!(older.queue().pending_count().await?, 0);
    Ok(())
}

#[apply(mount)]
async fn receive_leaves_a_variant_that_it_lacks(shop: Shop) -> Result<()> {
    send(&shop.client, &[REFUND, Wide::Order(1)]).await?;
    send(&shop.client, &[Wide::Order(2)]).await?;
    // The second has no contract of its own.
    let older = kitchen::<Narrow>(&shop.client).await?;
    let inbox = shop.client.service::<Narrow>("Kitchen").await?;
    assert_eq!(older.receive().await?.unwrap().body, DialogEvent::Message(Narrow::Order(2)));
    assert_eq!((older.receive().await?, inbox.receive().await?), (None, None));
    let skipped = older.conversation(older.queue().pending().await?[0].conversation.unwrap());
    assert_eq!(skipped.receive().await?, None);

    assert_eq!(kitchen::<Wide>(&shop.client).await?.receive().await?.unwrap().body, DialogEvent::Message(REFUND));
    assert_eq!(skipped.receive().await?.unwrap().body, DialogEvent::Message(Narrow::Order(1)));
    Ok(())
}

#[apply(mount)]
async fn the_other_variant_stands_for_all_that_an_enum_lacks(shop: Shop) -> Result<()> {
    send(&shop.client, &[REFUND, Wide::Urgent(Narrow::Order(1)), Wide::Order(2), REFUND, REFUND]).await?;
    let older = kitchen::<Lenient>(&shop.client).await?;
    for expected in [Lenient::Unknown, Lenient::Unknown, Lenient::Order(2)] {
        assert_eq!(older.receive().await?.unwrap().body, DialogEvent::Message(expected));
    }
    let inbox = shop.client.service::<Lenient>("Kitchen").await?;
    assert_eq!(inbox.receive().await?.unwrap().body, DialogEvent::Message(Lenient::Unknown));
    let (worker, handled) = work(&older);
    worker.drain().await?;
    assert_eq!(handled.take(), [Lenient::Unknown]);

    shop.client.queue("jobs").await?.enqueue(&REFUND).await?;
    assert_eq!(shop.client.queue("jobs").await?.pending().await?[0].body, Ok(Lenient::Unknown));
    Ok(())
}

#[apply(mount)]
async fn a_batch_leaves_out_a_skipped_message_and_the_rest_of_its_key(shop: Shop) -> Result<()> {
    let newer = shop.client.queue::<Wide>("jobs").await?;
    for (key, job) in [("a", Wide::Order(1)), ("a", REFUND), ("a", Wide::Order(2)), ("b", Wide::Order(3))] {
        newer.enqueue(&job).key(key).await?;
    }
    // Unordered messages share their lanes.
    for order in 4..40 {
        newer.enqueue(&if order % 9 == 0 { REFUND } else { Wide::Order(order) }).unordered().await?;
    }
    let older = shop.client.queue::<Narrow>("jobs").await?;
    let log = shop.handled.writer();
    let worker = older.worker().activate_across_keys(100, async move |jobs, _| {
        for Message { body: Narrow::Order(order), .. } in jobs {
            log(order);
        }
        Ok(())
    });
    assert_eq!(worker.drain().await?.failed, 0);
    let mut handled = shop.handled.take();
    handled.sort_unstable();
    assert_eq!(handled, Vec::from_iter((1..40).filter(|order| *order != 2 && order % 9 != 0)));
    assert_eq!(shop.client.failed::<Wide>().await?.len(), 5);
    let left = newer.pending().await?;
    assert!(left.iter().all(|job| (job.state, job.attempts, job.may_be_applied) == (PendingState::Ready, 0, false)));
    assert_eq!(newer.activate(async |_| ()).drain().await?.handled, 6);
    Ok(())
}

#[apply(mount)]
async fn a_variant_inside_a_body_is_skipped_and_a_malformed_body_fails(shop: Shop) -> Result<()> {
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(tag = "type")]
    enum Job {
        Print { what: Narrow },
    }
    #[derive(Debug, Deserialize)]
    enum Lenient {
        #[serde(other)]
        Unknown,
    }
    shop.client.queue::<Vec<Wide>>("lists").await?.enqueue(&vec![Wide::Order(1)]).await?;
    let drained = shop.client.queue::<Vec<Lenient>>("lists").await?.activate(async |_| ()).drain().await?;
    assert_eq!((drained.failed, drained.remaining), (0, 1));

    let jobs = shop.client.queue::<serde_json::Value>("jobs").await?;
    for job in [r#"{"type":"Scan"}"#, r#"{"type":"Print","what":"Bill"}"#, r#"{"type":"Print","what":{"Order":"x"}}"#] {
        jobs.enqueue(&serde_json::from_str(job).unwrap()).key(job).await?;
    }
    let drained = shop.client.queue::<Job>("jobs").await?.activate(async |_| ()).drain().await?;
    assert_eq!((drained.handled, drained.failed, drained.remaining), (0, 1, 3));
    Ok(())
}

#[apply(mount)]
async fn a_skipped_message_without_a_key_holds_up_its_queue_for_a_minute(shop: Shop) -> Result<()> {
    let newer = shop.client.queue::<Wide>("jobs").await?;
    for job in [REFUND, REFUND, Wide::Order(1)] {
        newer.enqueue(&job).await?;
    }
    let log = shop.handled.writer();
    let _older = shop.client.queue::<Narrow>("jobs").await?.activate(async move |_| log(1));
    assert!(shop.handled_after(59).await.is_empty());
    assert_eq!(shop.handled_after(1).await, [1]);
    shop.clock.advance(secs(600)).await;
    assert_eq!(shop.client.failed::<Wide>().await?.len(), 2);
    assert_eq!(newer.activate(async |_| ()).drain().await?.handled, 2);
    Ok(())
}

#[cfg(not(target_arch = "wasm32"))]
#[test]
fn old_tabs_come_to_rest_and_go_on_when_a_new_tab_has_taken_the_message() -> Result<()> {
    pocket_broker::testing::block_on(async {
        let (storage, clock) = (pocket_broker::testing::MemoryStorage::default(), TestClock::new());
        let tab = async || Client::builder("shop").storage(&storage).clock(&clock).open().await;
        let newer = tab().await?;
        send(&newer, &[REFUND, Wide::Order(1)]).await?;
        let (one, first) = work(&kitchen::<Narrow>(&tab().await?).await?);
        let (_other, second) = work(&kitchen::<Narrow>(&tab().await?).await?);
        // That returns only when no tab has work left.
        clock.advance(secs(600)).await;
        one.idle().await?;

        assert_eq!(kitchen::<Wide>(&newer).await?.receive().await?.unwrap().body, DialogEvent::Message(REFUND));
        clock.advance(Duration::ZERO).await;
        assert_eq!([first.take(), second.take()].concat(), [Narrow::Order(1)]);
        Ok(())
    })
}
