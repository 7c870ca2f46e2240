//! An application's own store for delayed messages, and its adapter to the engine's port.

use std::fmt::Display;
use std::future::ready;
use std::rc::Rc;
use std::time::SystemTime;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use num_traits::ToPrimitive;

use super::delayed::DelayedMessage;
use super::id::MessageId;
use super::time::{instant, system_time};
use crate::base::{Error, ErrorCode, Instant};
use crate::model::{self, DelayedFilter, DelayedMessageStore, Fetched, TransactionMode};

/// A store for delayed messages outside the broker's database. Implement its methods with `async fn`, and pass it to
/// [`ClientBuilder::delayed_store`](super::ClientBuilder::delayed_store). [`store_prelude`](crate::store_prelude) has all
/// the names that it needs.
///
/// The broker keeps a message until `store` has succeeded, and repeats calls that fail or take over 60 seconds.
/// [`Queue::pending`](super::Queue::pending) and [`Queue::cancel`](super::Queue::cancel) wait 8 seconds for `list`.
pub trait DelayedStore: 'static {
    /// What a call fails with.
    type Error: Display;

    /// Creates the databases or tables that the broker `name` lacks, before any other call. Several tabs may call it at
    /// once. An error makes `open` fail.
    fn setup_infrastructure(&self, name: &str, mode: TransactionMode) -> impl Future<Output = Result<(), Self::Error>> {
        let _ = (name, mode);
        ready(Ok(()))
    }

    /// Prepares the store for the broker `name`, after `setup_infrastructure`. Several tabs may call it at once. An error
    /// makes `open` fail.
    fn initialize(&self, name: &str, mode: TransactionMode) -> impl Future<Output = Result<(), Self::Error>> {
        let _ = (name, mode);
        ready(Ok(()))
    }

    /// Stores a message. If it has one with this id already, it keeps that and returns false.
    fn store(&self, message: DelayedMessage) -> impl Future<Output = Result<bool, Self::Error>>;

    /// Whether this error of `store` would recur at every attempt, as for a body that serde can't save. The message then
    /// moves to the error queue. By default, every error is retried.
    fn is_unrecoverable(error: &Self::Error) -> bool {
        let _ = error;
        false
    }

    /// Deletes a message. Returns false if it was already gone.
    fn remove(&self, id: MessageId) -> impl Future<Output = Result<bool, Self::Error>>;

    /// Updates a message with [`DelayedMessage::record_failure`]. Returns false if it was already gone.
    fn increment_failure_count(
        &self,
        id: MessageId,
        next_attempt: SystemTime,
    ) -> impl Future<Output = Result<bool, Self::Error>>;

    /// When the earliest message is due, locked or not.
    fn next(&self) -> impl Future<Output = Result<Option<SystemTime>, Self::Error>>;

    /// The earliest unlocked message that is due by `at`; among equal times, the one stored first. The store locks it for
    /// 60 seconds, or until it is removed or released or its failure is counted.
    fn fetch_next_due(&self, at: SystemTime) -> impl Future<Output = Result<Option<DelayedMessage>, Self::Error>>;

    /// Unlocks a fetched message.
    fn release(&self, id: MessageId) -> impl Future<Output = Result<(), Self::Error>>;

    /// All messages, for `pending`, `replace` and the like.
    fn list(&self) -> impl Future<Output = Result<Vec<DelayedMessage>, Self::Error>>;
}

type Reply<T> = LocalBoxFuture<'static, Result<T, Error>>;

pub(super) struct Adapter<S>(pub(super) Rc<S>);

impl<S: DelayedStore> Adapter<S> {
    fn call<T>(&self, method: &'static str, call: impl AsyncFnOnce(&S) -> Result<T, S::Error> + 'static) -> Reply<T> {
        let store = Rc::clone(&self.0);
        let failed = move |problem| {
            let text = format!("The delayed message store has failed in `{method}`: {problem:#}");
            let error = Error::new(ErrorCode::DelayedStoreFailed, text);
            if S::is_unrecoverable(&problem) { error.with("unrecoverable", true) } else { error }
        };
        async move { call(&store).await.map_err(failed) }.boxed_local()
    }
}

impl<S: DelayedStore> DelayedMessageStore for Adapter<S> {
    fn setup_infrastructure(&self, name: &str, mode: TransactionMode, _instance_id: &str) -> Reply<()> {
        let name = name.to_owned();
        self.call("setup_infrastructure", async move |store| store.setup_infrastructure(&name, mode).await)
    }

    fn initialize(&self, name: &str, mode: TransactionMode) -> Reply<()> {
        let name = name.to_owned();
        self.call("initialize", async move |store| store.initialize(&name, mode).await)
    }

    fn initialize_fails_only_for_mode(&self) -> bool {
        false
    }

    fn store(&self, message: model::DelayedMessage) -> Reply<bool> {
        self.call("store", async |store| store.store(DelayedMessage(message)).await)
    }

    fn remove(&self, message: model::DelayedMessage) -> Reply<bool> {
        self.call("remove", async |store| store.remove(DelayedMessage(message).id()).await)
    }

    fn increment_failure_count(&self, message: model::DelayedMessage, next_attempt: Instant) -> Reply<bool> {
        let (id, at) = (DelayedMessage(message).id(), system_time(next_attempt));
        self.call("increment_failure_count", async move |store| store.increment_failure_count(id, at).await)
    }

    fn next(&self) -> Reply<Option<Instant>> {
        self.call("next", async |store| Ok(store.next().await?.map(instant)))
    }

    fn fetch_next_due_timeout(&self, at: Instant) -> Reply<Fetched> {
        self.call("fetch_next_due", async move |store| {
            Ok(match store.fetch_next_due(system_time(at)).await? {
                None => Fetched::Nothing,
                Some(DelayedMessage(damaged)) if damaged.destination.is_empty() => Fetched::Unreadable {
                    raw: damaged.body,
                    message_id: Some(damaged.message_id),
                    problem: "it is not the object that `JsValue::from` has made".into(),
                },
                Some(DelayedMessage(message)) => Fetched::Message(message),
            })
        })
    }

    fn release(&self, message: model::DelayedMessage) -> Reply<()> {
        self.call("release", async |store| store.release(DelayedMessage(message).id()).await)
    }

    /// The engine filters and sorts what a store lists.
    fn select(&self, _filter: &DelayedFilter) -> Reply<Option<Vec<model::DelayedMessage>>> {
        self.call("list", async |store| Ok(Some(store.list().await?.into_iter().map(|message| message.0).collect())))
    }

    fn count(&self) -> Reply<Option<u64>> {
        self.call("list", async |store| Ok(store.list().await?.len().to_u64()))
    }
}
