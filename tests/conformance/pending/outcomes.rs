//! Outcomes: which one a message gets, and how long it is kept.

use futures_util::future::join;
use pocket_broker::engine::body::Value;
use pocket_broker::engine::definitions::QueueOptions;
use pocket_broker::engine::error::{Error, ErrorCode};
use pocket_broker::engine::store::{Fault, Operation, StoreName};
use pocket_broker::engine::{MessageOutcome, OutcomeState};

use super::super::support::shop::{begin, refused};
use super::*;

pub(super) async fn keep(shop: &Shop, ms: f64) {
    shop.broker
        .alter_queue(QUEUE, QueueOptions { keep_outcomes: Some(ms), ..Default::default() })
        .await
        .expect("it is valid");
}

fn show(outcome: &MessageOutcome) -> String {
    let state = match &outcome.state {
        OutcomeState::Done { result, .. } => format!("done {}", result.text().unwrap_or_default()),
        OutcomeState::Failed { .. } => "failed".into(),
        OutcomeState::Cancelled { may_be_applied } => format!("cancelled {may_be_applied}"),
        OutcomeState::Replaced { by } => format!("replaced {by}"),
    };
    format!("{} {state}", outcome.key.as_deref().unwrap_or_default()).trim().into()
}

/// Each outcome as "key state detail", read page by page.
pub(super) async fn outcomes(shop: &Shop, filter: &PendingFilter) -> Vec<String> {
    let (mut shown, mut position) = (Vec::new(), None::<Vec<f64>>);
    loop {
        let page = shop.broker.outcomes(QUEUE, filter, position.as_deref(), Extent::Page).await.expect("it keeps them");
        shown.extend(page.rows.iter().map(show));
        position = page.next;
        if position.is_none() {
            return shown;
        }
    }
}

#[apply(mount)]
async fn an_outcome_commits_with_its_message_or_not_at_all(shop: &Shop) {
    keep(shop, 100.0).await;
    enqueue_many(shop, 0..2, keyed("a")).await;
    let second = id_of(&shop.broker, "1").await;
    for is_full in [true, false] {
        assert_eq!(outcomes(shop, &all()).await, NONE);
        let (transaction, _) = handle(&shop.broker, 2).await;
        transaction.set_result(second.message_id.as_ref().unwrap(), Body::small("7".into())).expect("it is an id");
        if is_full {
            shop.faults.plan(Operation::Commit, 1, Fault::Abort(Error::new(ErrorCode::QuotaExceeded, "full")));
        }
        assert_eq!(transaction.commit().await.is_err(), is_full);
    }
    assert_eq!(outcomes(shop, &key("a")).await, ["a done", "a done 7"]);
    assert_eq!(outcomes(shop, &second).await, ["a done 7"]);
    assert_eq!(outcomes(shop, &PendingFilter { key: Some("b".into()), ..second }).await, NONE);
}

#[apply(mount)]
async fn a_failed_outcome_stays_until_the_retry(shop: &Shop) {
    keep(shop, 100.0).await;
    shop.enqueue(QUEUE, "a").await;
    for then in [Then::Hold, Then::ErrorQueue] {
        make_failed(&shop.broker, then).await;
        shop.pass(1_000.0).await;
        assert_eq!(outcomes(shop, &all()).await, ["failed"]);
        retry_now(&shop.broker, &all()).await;
        assert_eq!(outcomes(shop, &all()).await, NONE);
    }
}

#[apply(mount)]
async fn a_cancelled_outcome_says_whether_the_message_may_be_applied(shop: &Shop) {
    keep(shop, 100.0).await;
    one_in_each_state(shop, "a").await;
    enqueue(shop, "b", after(&["a"], keyed("b"))).await;
    cancel(&shop.broker, &key("a")).await;
    let expected = ["a cancelled true", "a cancelled true", "a cancelled false", "a cancelled false", "b failed"];
    assert_eq!(outcomes(shop, &all()).await, expected);
    retry_now(&shop.broker, &all()).await;
    assert_eq!(outcomes(shop, &key("b")).await, NONE);
}

#[apply(mount)]
async fn a_message_with_http_attempted_may_be_applied_in_its_outcome(shop: &Shop) {
    keep(shop, 100.0).await;
    for value in ["true", "false"] {
        let headers = Some(Value::object(vec![("HttpAttempted", value.into())]).into());
        let message = || OutgoingMessage { headers: headers.clone(), ..shop.message("DEFAULT", "m") };
        for options in [keyed(value), delayed(value, 5.0)] {
            enqueue_on(&shop.broker, vec![message()], options).await.expect("it is valid");
        }
        cancel(&shop.broker, &key(value)).await;
        assert_eq!(outcomes(shop, &key(value)).await, vec![format!("{value} cancelled {value}"); 2]);
    }
}

#[apply(mount)]
async fn a_tab_with_older_definitions_stores_outcomes_too(shop: &Shop) {
    for before in [0.0, f64::INFINITY] {
        keep(shop, before).await;
        let id = try_enqueue(shop, "a", delayed("a", 5.0)).await.expect("it is valid")[0];
        let tab = shop.another_tab().await;
        keep(shop, 100.0).await;
        shop.pass(0.0).await;
        tab.cancel(&id.to_string()).await.expect("it is an id");
        assert_eq!(outcomes(shop, &all()).await, ["a cancelled false"]);
        shop.pass(100.0).await;
        assert_eq!(outcomes(shop, &all()).await, NONE);
    }
}

#[apply(mount)]
async fn the_outcome_of_a_replaced_or_duplicate_message_names_its_replacement(shop: &Shop) {
    keep(shop, 100.0).await;
    shop.enqueue_key(QUEUE, "a", "old").await;
    let options = replacing(EnqueueOptions { dedupe_id: Some("once".into()), ..delayed("a", 5.0) });
    let id = try_enqueue(shop, "new", options.clone()).await.expect("it is valid")[0];
    enqueue(shop, "has no id of its own", options.clone()).await;
    let transaction = begin(shop);
    enqueue_in(&transaction, shop.message("DEFAULT", "duplicate"), options).await.expect("it is valid");
    transaction.commit().await.expect("it commits");
    assert_eq!(outcomes(shop, &all()).await, vec![format!("a replaced {id}"); 2]);
}

#[apply(mount)]
async fn an_outcome_expires_unless_a_pending_message_has_or_names_its_key(shop: &Shop) {
    keep(shop, 100.0).await;
    for name in ["a", "b", "c"] {
        enqueue_many(shop, 0..260, keyed(name)).await;
    }
    drain(&shop.broker).await;
    enqueue(shop, "has", delayed("a", 1e6)).await;
    enqueue(shop, "names", after(&["b"], keyed("d"))).await;
    let left_after = async |ms| {
        shop.pass(ms).await;
        outcomes(shop, &all()).await.len()
    };
    assert_eq!([left_after(99.0).await, left_after(1.0).await], [780, 520]);
    assert_eq!(shop.records_in(StoreName::Due).await, 0, "nothing polls");
    drain(&shop.broker).await;
    assert_eq!(left_after(0.0).await, 261);
    cancel(&shop.broker, &all()).await;
    assert_eq!([left_after(0.0).await, left_after(100.0).await], [2, 0]);
    assert_eq!(shop.records_in(StoreName::Members).await, 0);
}

#[apply(mount)]
async fn changing_keep_outcomes_applies_to_stored_outcomes(shop: &Shop) {
    for (before, then) in [(f64::INFINITY, 10.0), (1e6, 0.0)] {
        keep(shop, before).await;
        shop.enqueue_key(QUEUE, "a", "a").await;
        drain(&shop.broker).await;
        keep(shop, then).await;
        shop.pass(then).await;
        assert_eq!(shop.records_in(StoreName::Members).await + shop.records_in(StoreName::Due).await, 0);
    }
}

#[apply(mount)]
async fn outcome_waits_for_a_message_that_is_not_enqueued_yet(shop: &Shop) {
    let message = shop.message("DEFAULT", "a");
    let id = message.id.to_string();
    let error = refused(shop.broker.outcome(QUEUE, &id, None).await, ErrorCode::InvalidArgument);
    assert!(error.to_string().contains("keep outcomes"), "{error}");
    refused(
        shop.broker.alter_queue(QUEUE, QueueOptions { keep_outcomes: Some(-1.0), ..Default::default() }).await,
        ErrorCode::InvalidArgument,
    );
    keep(shop, 100.0).await;
    refused(shop.broker.outcome(QUEUE, &id, Some(0.0)).await, ErrorCode::Timeout);
    let handled = async {
        enqueue_on(&shop.broker, vec![message], keyed("a")).await.expect("it is valid");
        drain(&shop.broker).await
    };
    assert_eq!(show(&join(shop.broker.outcome(QUEUE, &id, None), handled).await.0.expect("it ends")), "a done");
}
