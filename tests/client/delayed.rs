use pocket_broker::client::SentBy;
use pocket_broker::store_prelude::*;

use crate::list_store::{ListStore, with_store};
use crate::support::{Result, Shop, assert_has, secs};

#[apply(mount)]
async fn delayed_messages_are_listed_moved_cancelled_and_never_early(shop: Shop) -> Result<()> {
    let (_worker, now) = (shop.orders.activate(shop.handler(drop)), shop.client.now());
    let moved = shop.orders.enqueue(&1).deliver_at(now + secs(30)).await?;
    let cancelled = shop.orders.enqueue(&2).delay(secs(20)).await?;
    shop.orders.enqueue(&3).delay(Duration::from_micros(1_500)).await?;
    shop.clock.advance(Duration::from_millis(1)).await;
    assert_eq!(Vec::from_iter(shop.client.delayed().await?.iter().map(DelayedMessage::body)), [Ok(3), Ok(2), Ok(1)]);
    assert!(shop.client.reschedule(moved, now + secs(86_400 * 365)).await?);
    assert!(shop.client.cancel_delayed(cancelled).await?);
    shop.clock.advance(Duration::from_millis(1)).await;
    assert_eq!(shop.handled.take(), [3]);
    assert_eq!((shop.handled_after(86_400 * 365 - 1).await, shop.handled_after(1).await), (vec![], vec![1]));
    assert!(!shop.client.cancel_delayed(moved).await?);
    Ok(())
}

#[apply(mount)]
async fn a_custom_store_behaves_like_the_built_in_one(shop: Shop) -> Result<()> {
    let shop = with_store(shop, &ListStore::default(), DelayedDelivery::new()).await?;
    delayed_messages_are_listed_moved_cancelled_and_never_early(shop).await
}

#[apply(mount)]
async fn a_transaction_moves_and_cancels_at_its_commit(shop: Shop) -> Result<()> {
    let (tx, later) = (shop.client.begin()?, shop.client.now() + secs(9));
    assert!(tx.cancel_delayed(shop.orders.enqueue(&1).delay(secs(1)).await?).await?);
    assert!(tx.reschedule(shop.orders.enqueue(&2).delay(secs(1)).await?, later).await?);
    assert_eq!(shop.client.delayed().await?.len(), 2);
    tx.commit().await?;
    assert_eq!(Vec::from_iter(shop.client.delayed().await?.iter().map(DelayedMessage::due_at)), [later]);
    Ok(())
}

#[apply(mount)]
async fn a_store_that_keeps_failing_is_reported_and_loses_nothing(shop: Shop) -> Result<()> {
    let store = ListStore::default();
    let shop = with_store(shop, &store, DelayedDelivery::new().time_to_trigger_store_circuit_breaker(secs(5))).await?;
    store.is_full.set(true);
    shop.orders.enqueue(&1).key("a").header("waiter", "3").delay(secs(600)).await?;
    shop.clock.advance(secs(4)).await;
    assert_eq!(shop.errors.take(), []);
    shop.clock.advance(secs(10)).await;
    assert_has(&shop.errors.take()[0], "has failed in `store`: no room");
    store.is_full.set(false);
    shop.clock.advance(secs(100)).await;
    assert_eq!(store.messages.borrow()[0].destination(), "orders");
    shop.clock.advance(secs(600)).await;
    let order = shop.orders.pending_matching(Filter::key("a")).await?.remove(0);
    assert_eq!((order.body, order.state, &*order.headers["waiter"]), (Ok(1), PendingState::Ready, "3"));
    assert!(store.messages.borrow().is_empty());
    Ok(())
}

#[apply(mount)]
async fn a_message_that_the_store_fails_to_remove_is_delivered_once(shop: Shop) -> Result<()> {
    let store = ListStore::default();
    let shop = with_store(shop, &store, DelayedDelivery::new()).await?;
    let _worker = shop.orders.activate(shop.handler(drop));
    shop.orders.enqueue(&1).delay(secs(5)).await?;
    shop.clock.advance(secs(4)).await;
    store.is_full.set(true);
    shop.clock.advance(secs(1)).await;
    assert_eq!(store.messages.borrow()[0].number_of_retries(), 1);
    assert_eq!((shop.client.delayed().await?.len(), shop.states().await), (0, vec![]));
    store.is_full.set(false);
    assert_eq!(shop.handled_after(60).await, [1]);
    assert!(store.messages.borrow().is_empty());
    Ok(())
}

fn reported(shop: &Shop) -> Vec<String> {
    shop.errors.take().iter().map(|error| error.operation().unwrap().to_owned()).collect()
}

#[apply(mount)]
async fn each_breaker_reports_once_after_its_own_time(mut shop: Shop) -> Result<()> {
    for (settings, methods, breaker) in [
        (DelayedDelivery::new().time_to_trigger_store_circuit_breaker(secs(5)), &["store"], "store"),
        (DelayedDelivery::new().time_to_trigger_fetch_circuit_breaker(secs(5)), &["fetch_next_due"], "fetch"),
        (DelayedDelivery::new().time_to_trigger_dispatch_circuit_breaker(secs(5)), &["remove"], "dispatch"),
    ] {
        let store = ListStore::default();
        shop = with_store(shop, &store, settings).await?;
        store.fails_in.set(methods);
        shop.orders.enqueue(&1).delay(std::time::Duration::from_millis(1)).await?;
        for (seconds, expected) in [(4, vec![]), (2, vec![breaker]), (60, vec![])] {
            shop.clock.advance(secs(seconds)).await;
            assert_eq!(reported(&shop), expected);
        }
        store.fails_in.take();
        shop.clock.advance(secs(60)).await;
        assert_eq!(shop.states().await, [(1, PendingState::Ready)]);
    }
    Ok(())
}

#[apply(mount)]
async fn failures_to_count_a_failure_are_reported_above_their_rate(mut shop: Shop) -> Result<()> {
    for (rate, expected) in [(100, vec![]), (0, vec!["recovery"])] {
        let store = ListStore::default();
        shop = with_store(shop, &store, DelayedDelivery::new().maximum_recovery_failures_per_second(rate)).await?;
        store.fails_in.set(&["remove", "increment_failure_count"]);
        shop.orders.enqueue(&1).delay(secs(1)).await?;
        shop.clock.advance(secs(5)).await;
        assert_eq!(reported(&shop), expected);
    }
    Ok(())
}

#[apply(mount)]
async fn failed_messages_move_to_the_chosen_error_queue(shop: Shop) -> Result<()> {
    let shop = with_store(shop, &ListStore::default(), DelayedDelivery::new().error_queue("failed")).await?;
    shop.orders.enqueue(&1).time_to_live(secs(1)).await?;
    shop.clock.advance(secs(1)).await;
    assert_eq!(shop.client.queue::<u32>("failed").await?.pending().await?[0].body, Ok(1));
    Ok(())
}

#[cfg(target_arch = "wasm32")]
#[wasm_bindgen_test::wasm_bindgen_test]
async fn a_stored_object_is_delivered_and_a_damaged_one_moves_to_the_error_queue() -> Result<()> {
    let store = ListStore::default();
    let shop = with_store(Shop::open().await, &store, DelayedDelivery::new()).await?;
    // Applications keep such objects, so the second must stay readable.
    let objects = [
        r#"{"messageId":"3f0c1b9e-7d52-4a86-9c11-5e2d8a4b6f01"}"#,
        r#"{"messageId":"3f0c1b9e-7d52-4a86-9c11-5e2d8a4b6f02","destination":"orders","time":1893456001000,
            "numberOfRetries":0,"headers":null,"properties":{"messageType":"DEFAULT","priority":"5"},
            "body":7,"packing":0,"size":8}"#,
    ];
    store.messages.replace(objects.map(|object| js_sys::JSON::parse(object).unwrap().into()).into());
    shop.clock.advance(secs(1)).await;
    assert_eq!(shop.states().await, [(7, PendingState::Ready)]);
    assert_eq!(shop.client.queue::<()>("error").await?.pending().await?.len(), 1);
    assert!(store.messages.borrow().is_empty());
    Ok(())
}

#[apply(mount)]
async fn a_store_can_refuse_to_open(shop: Shop) -> Result<()> {
    let settings = DelayedDelivery::new().transaction_mode(TransactionMode::None);
    let opened = with_store(shop, &ListStore::default(), settings).await;
    assert_has(opened.err().unwrap(), "has failed in `initialize`: not this mode");
    Ok(())
}

#[apply(mount)]
async fn a_store_is_set_up_before_it_is_initialized(_: Shop) -> Result<()> {
    for methods in [&["setup_infrastructure", "initialize"][..], &["initialize"]] {
        let store = ListStore::default();
        store.fails_in.set(methods);
        let error = Client::builder("shop").in_memory().delayed_store(store).open().await.unwrap_err();
        assert_eq!(error.code(), ErrorCode::DelayedStoreFailed);
        assert_has(error, methods[0]);
    }
    Ok(())
}

#[apply(mount)]
async fn the_errors_of_a_store_use_rust_names(shop: Shop) -> Result<()> {
    let store = ListStore::default();
    let shop = with_store(shop, &store, DelayedDelivery::new().time_to_trigger_fetch_circuit_breaker(secs(1))).await?;
    store.is_early.set(true);
    shop.orders.enqueue(&1).delay(secs(600)).await?;
    shop.clock.advance(secs(2)).await;
    assert_has(&shop.errors.take()[0], "before its time");

    let settings = DelayedDelivery::new().transaction_mode(TransactionMode::TransactionScope);
    let error = with_store(shop, &store, settings).await.err().unwrap();
    assert_has(&error, "`TransactionMode::SendsAtomicWithReceive`");
    Ok(())
}

#[apply(mount)]
async fn the_errors_of_other_calls_use_rust_names(Shop { client, orders, .. }: Shop) -> Result<()> {
    let (far, id) = (secs(8_700_000_000_000), orders.enqueue(&1).delay(secs(1)).await?);
    let define = |contract, sender| client.service::<u32>("Counter").contract(contract, [("Order", sender)]);
    let counter = define("a", SentBy::Any).await?;
    define("b", SentBy::Initiator).await?;
    let dialog = counter.begin_dialog("Elsewhere").await?;
    dialog.send(&1).await?;
    dialog.end().await?;
    let late = client.begin()?.enqueue(&orders, &1);
    for (error, text) in [
        (orders.enqueue(&1).delay(far).await.err(), "`delay`"),
        (orders.enqueue(&1).deliver_at(client.now() + far * 2).await.err(), "`deliver_at`"),
        (client.reschedule(id, client.now() + far).await.err(), "`to`"),
        (define("a", SentBy::Target).await.err(), "initiator"),
        (define("a", SentBy::Initiator).await.err(), "\"any\""),
        (define("b", SentBy::Any).await.err(), "\"initiator\""),
        (counter.begin_dialog("Counter").contract("c").await.err(), "`ServiceBuilder::contract`"),
        (dialog.end().with_error(1, "no").with_cleanup().await.err(), "`with_error`"),
        (dialog.end().await.err(), "`end().with_cleanup()`"),
        (client.begin()?.fail(id, "no").err(), "`fail`"),
        (late.await.err(), "committed or dropped"),
    ] {
        assert_has(error.unwrap(), text);
    }
    Ok(())
}

/// Natively, the database never fails and a timeout takes a real minute.
#[cfg(target_arch = "wasm32")]
mod browser {
    use js_sys::Function;
    use pocket_broker::client::ClientBuilder;
    use wasm_bindgen::JsValue;

    use super::*;

    /// Replaces a global value until it is dropped.
    struct Patch(Function);

    impl Patch {
        /// `replacement` may use `real`.
        fn new(path: &str, replacement: &str) -> Self {
            let code = format!("const real = {path}; {path} = {replacement}; return () => {{ {path} = real; }}");
            Self(Function::new_no_args(&code).call0(&JsValue::NULL).unwrap().into())
        }
    }

    impl Drop for Patch {
        fn drop(&mut self) {
            self.0.call0(&JsValue::NULL).unwrap();
        }
    }

    fn on_indexed_db(shop: &Shop) -> ClientBuilder {
        Client::builder(format!("delayed-{}", js_sys::Math::random())).clock(&shop.clock)
    }

    #[apply(mount)]
    async fn number_of_retries_decides_whether_a_message_outlasts_a_failed_commit(shop: Shop) -> Result<()> {
        // A commit fails only if its second storage transaction fails too.
        const FAIL_TWICE: &str = "function put(...given) {
            if (this.name !== 'messages' || put.failures === 2) return real.apply(this, given);
            put.failures = (put.failures ?? 0) + 1;
            throw new DOMException('The disk has failed.', 'UnknownError');
        }";
        for (retries, state) in [(0, PendingState::Failed), (1, PendingState::Ready)] {
            let builder = on_indexed_db(&shop).delayed_store(ListStore::default());
            let client = builder.delayed_delivery(DelayedDelivery::new().number_of_retries(retries)).open().await?;
            let orders = client.queue::<u32>("orders").await?;
            orders.enqueue(&1).delay(secs(1)).await?;
            let _patch = Patch::new("IDBObjectStore.prototype.put", FAIL_TWICE);
            shop.clock.advance(secs(3)).await;
            assert_eq!(Vec::from_iter(orders.pending().await?.iter().map(|order| order.state)), [state]);
            client.close().await;
        }
        Ok(())
    }

    #[apply(mount)]
    async fn the_breakers_of_the_built_in_store_report_failing_commits(shop: Shop) -> Result<()> {
        const FAIL: &str = "() => { throw new DOMException('The disk has failed.', 'UnknownError'); }";
        let settings = DelayedDelivery::new()
            .time_to_trigger_store_circuit_breaker(secs(2))
            .time_to_trigger_dispatch_circuit_breaker(secs(4));
        let builder = on_indexed_db(&shop).on_critical_error(shop.errors.writer());
        let client = builder.delayed_delivery(settings).open().await?;
        let orders = client.queue::<u32>("orders").await?;
        orders.enqueue(&1).delay(secs(1)).await?;
        let patch = Patch::new("IDBObjectStore.prototype.put", FAIL);
        for _ in 0..10 {
            orders.enqueue(&2).delay(secs(1)).await.unwrap_err();
            shop.clock.advance(secs(1)).await;
        }
        assert_eq!(reported(&shop), ["store", "dispatch"]);
        drop(patch);
        shop.clock.advance(secs(10)).await;
        assert_eq!(Vec::from_iter(orders.pending().await?.iter().map(|order| order.state)), [PendingState::Ready]);
        client.close().await;
        Ok(())
    }

    #[apply(mount)]
    async fn a_limit_on_the_error_queue_warns_once(shop: Shop) -> Result<()> {
        let _patch = Patch::new("console.error", "function log() { log.calls = (log.calls ?? 0) + 1; }");
        for (queue, warnings) in [("orders", None), ("error", Some(1.0)), ("error", Some(1.0))] {
            shop.client.queue::<u32>(queue).time_to_live(secs(1)).await?;
            // A warning is logged by a task of its own.
            shop.clock.advance(Duration::ZERO).await;
            assert_eq!(js_sys::eval("console.error.calls").unwrap().as_f64(), warnings);
        }
        Ok(())
    }

    #[apply(mount)]
    async fn a_timeout_names_the_rust_method(shop: Shop) -> Result<()> {
        let _patch = Patch::new("globalThis.setTimeout", "(call, ms) => real(call, ms === 60000 ? 0 : ms)");
        let settings = DelayedDelivery::new().time_to_trigger_fetch_circuit_breaker(secs(1));
        let store = ListStore::default();
        let shop = with_store(shop, &store, settings.maximum_recovery_failures_per_second(0)).await?;
        shop.orders.enqueue(&1).delay(secs(1)).await?;
        shop.clock.advance(Duration::ZERO).await;
        store.is_full.set(true);
        for method in ["increment_failure_count", "fetch_next_due"] {
            store.hangs_in.set(method);
            shop.clock.advance(secs(2)).await;
            assert_has(format!("{:?}", shop.errors.take()), &method.replace('_', " "));
        }
        store.hangs_in.set("list");
        assert_has(shop.client.delayed().await.unwrap_err(), "has not answered `list`");
        store.hangs_in.set("initialize");
        let opened = with_store(shop, &store, DelayedDelivery::new()).await;
        assert_has(opened.err().unwrap(), "has not answered `initialize`");
        Ok(())
    }

    #[apply(mount)]
    async fn a_second_open_names_the_rust_option_that_differs(shop: Shop) -> Result<()> {
        let (builder, settings) = (on_indexed_db(&shop), DelayedDelivery::new().number_of_retries(1));
        let _client = builder.clone().open().await?;
        assert_has(builder.clone().delayed_delivery(settings).open().await.unwrap_err(), "`delayed_delivery` differs");
        assert_has(builder.delayed_store(ListStore::default()).open().await.unwrap_err(), "`delayed_store` differs");
        Ok(())
    }
}
