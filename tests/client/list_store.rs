//! A delayed store in memory, with faults.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use pocket_broker::store_prelude::*;

use crate::support::{Result, Shop, TestClock, secs};

#[derive(Clone, Default)]
pub(crate) struct ListStore {
    pub(crate) messages: Rc<RefCell<Vec<DelayedMessage>>>,
    pub(crate) is_full: Rc<Cell<bool>>,
    /// It fetches messages that are not due.
    pub(crate) is_early: Rc<Cell<bool>>,
    /// The method that never answers.
    pub(crate) hangs_in: Rc<Cell<&'static str>>,
    pub(crate) fails_in: Rc<Cell<&'static [&'static str]>>,
    /// With a clock, `store` and `fetch_next_due` take a second.
    pub(crate) clock: Rc<RefCell<Option<TestClock>>>,
}

impl ListStore {
    async fn enter(&self, method: &str) -> Result<(), &'static str> {
        if self.hangs_in.get() == method {
            std::future::pending::<()>().await;
        }
        let clock = self.clock.borrow().clone();
        if let (Some(clock), "store" | "fetch_next_due") = (clock, method) {
            clock.sleep(secs(1)).await;
        }
        if self.fails_in.get().contains(&method) { Err("offline") } else { Ok(()) }
    }
}

impl DelayedStore for ListStore {
    type Error = &'static str;

    async fn setup_infrastructure(&self, _: &str, _: TransactionMode) -> Result<(), Self::Error> {
        self.enter("setup_infrastructure").await
    }

    async fn initialize(&self, _: &str, mode: TransactionMode) -> Result<(), Self::Error> {
        self.enter("initialize").await?;
        if mode == TransactionMode::None { Err("not this mode") } else { Ok(()) }
    }

    async fn store(&self, message: DelayedMessage) -> Result<bool, Self::Error> {
        self.enter("store").await?;
        #[cfg(target_arch = "wasm32")]
        let message = DelayedMessage::from(wasm_bindgen::JsValue::from(message));
        if self.is_full.get() {
            return Err("no room");
        }
        let is_new = self.list().await?.iter().all(|other| other.id() != message.id());
        self.messages.borrow_mut().extend(is_new.then_some(message));
        Ok(is_new)
    }

    async fn remove(&self, id: MessageId) -> Result<bool, Self::Error> {
        self.enter("remove").await?;
        if self.is_full.get() {
            return Err("no room");
        }
        Ok(self.messages.borrow_mut().extract_if(.., |message| message.id() == id).count() > 0)
    }

    async fn increment_failure_count(&self, id: MessageId, next_attempt: SystemTime) -> Result<bool, Self::Error> {
        self.enter("increment_failure_count").await?;
        let mut messages = self.messages.borrow_mut();
        let message = messages.iter_mut().find(|message| message.id() == id);
        Ok(message.map(|message| message.record_failure(next_attempt)).is_some())
    }

    async fn next(&self) -> Result<Option<SystemTime>, Self::Error> {
        Ok(self.list().await?.iter().map(DelayedMessage::due_at).min())
    }

    async fn fetch_next_due(&self, at: SystemTime) -> Result<Option<DelayedMessage>, Self::Error> {
        self.enter("fetch_next_due").await?;
        let is_due = |message: &DelayedMessage| message.due_at() <= at || self.is_early.get();
        Ok(self.list().await?.into_iter().filter(is_due).min_by_key(DelayedMessage::due_at))
    }

    async fn release(&self, _: MessageId) -> Result<(), Self::Error> {
        Ok(())
    }

    async fn list(&self) -> Result<Vec<DelayedMessage>, Self::Error> {
        self.enter("list").await?;
        Ok(self.messages.borrow().clone())
    }
}

pub(crate) async fn with_store(shop: Shop, store: &ListStore, settings: DelayedDelivery) -> Result<Shop> {
    let builder = Client::builder("shop").in_memory().clock(&shop.clock).on_critical_error(shop.errors.writer());
    let client = builder.delayed_store(store.clone()).delayed_delivery(settings).open().await?;
    Ok(Shop { orders: client.queue("orders").await?, client, ..shop })
}
