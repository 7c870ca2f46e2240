//! The transactional outbox, which exists only in a browser. Its records and its checkpoint are those of the npm
//! package, so either language relays what the other has staged.

mod pass;
mod record;
mod relay;
mod source;

use std::fmt::{self, Display};
use std::rc::Rc;

use futures_util::FutureExt;

use self::relay::Relay;
use super::connection::Connection;
use super::enqueue::Enqueue;
use super::error::{ClientError, Result};
use super::handle::Client;
use super::id::MessageId;
use super::platform;
use super::queue::Queue;
use crate::base::{ErrorCode, Value};

impl Client {
    /// The outbox in the object store `store` of your own database. This starts its relay, which first moves what
    /// earlier visits have left. The store must have auto-increment keys, and hold nothing else.
    ///
    /// # Errors
    /// `InvalidArgument` if the database has no such store; `StorageUnavailable` if it is closed.
    pub fn outbox(&self, database: &idb::Database, store: impl Into<String>) -> Result<Outbox> {
        let store = store.into();
        if !database.store_names().contains(&store) {
            return Err(source::missing_store(&database.name(), &store));
        }
        let transaction = database.transaction(&[&store], idb::TransactionMode::ReadOnly).map_err(unavailable)?;
        staging_store(&transaction, &store)?;
        self.connection.core.staging_clock.get_or_init(|| Box::new(record::cancel_time));
        let relay = Rc::new(Relay::new(Rc::clone(&self.connection), database.name(), store));
        relay.catch_up();
        platform::spawn(Rc::clone(&relay).run().boxed_local());
        Ok(Outbox(Rc::new(FinishOnDrop(relay))))
    }
}

/// Stages messages in a transaction of your own database, so that they commit or abort with your writes. After the commit,
/// its relay moves them into their queues, exactly once and in order. See [`Client::outbox`].
///
/// Every tab may have an outbox for the same store, in Rust or JavaScript, if all relay into the same broker. The relay has
/// its own connection, which gives way when you upgrade or delete the database. When the outbox and its clones are dropped,
/// the relay moves what is staged once more, and stops.
///
/// | If | The message |
/// |---|---|
/// | Its queue is full | Stays staged until there is room, with the later ones of its queue and those that wait for them |
/// | Its queue is not defined, or its body or an option is invalid | Moves to the error queue |
/// | The storage is full, or only JavaScript can check or read its body | Stays staged, as for a full queue. The cause goes to [`on_critical_error`](super::ClientBuilder::on_critical_error) |
/// | It can't be read from the store, or a newer version has staged it | Stays staged with all later ones. The cause goes to `on_critical_error` |
///
/// A message whose file the browser has lost can't be read, so it stays until a JavaScript relay runs or you delete it.
///
/// The relay tries again every 5 seconds. It skips values that are no staged messages, and reports that once.
/// [`Queue::cancel`] also stops staged messages, but does not count them. [`Queue::enqueue`], [`Client::cancel_delayed`] and
/// [`Client::reschedule`] wait up to 2 seconds for the relay, so they come after what this outbox has staged or found at its start.
#[derive(Clone)]
#[must_use = "dropping an outbox stops its relay"]
pub struct Outbox(Rc<FinishOnDrop>);

impl Outbox {
    /// Adds a message to `transaction`. Pass the result of [`Queue::enqueue`] with its options, without awaiting it. A
    /// delay, a time to live and a dedupe window count from this call.
    ///
    /// If this call or its write fails, the transaction aborts, so that your change does not commit without its message.
    ///
    /// # Errors
    /// As [`Enqueue`]. `InvalidArgument` if the transaction does not include the outbox's store, or the queue is another
    /// broker's. `StorageUnavailable` if the transaction is read-only or has ended.
    pub fn stage(&self, transaction: &idb::Transaction, message: Enqueue) -> Result<MessageId> {
        self.add(transaction, || {
            let (scope, _, enqueue) = message.finish()?;
            self.check_broker(&scope.connection)?;
            enqueue.check()?;
            record::of_message(&enqueue)
        })
    }

    /// Adds a cancel to `transaction`. The relay removes the messages of `key` that were staged or enqueued before it.
    /// That needs no room in the queue.
    ///
    /// # Errors
    /// As [`stage`](Self::stage).
    pub fn stage_cancel<T>(&self, transaction: &idb::Transaction, queue: &Queue<T>, key: impl Display) -> Result<()> {
        let cancel = || {
            self.check_broker(&queue.connection)?;
            record::of_cancel(queue.connection.core.host.ids.uuid(), &queue.name, key.to_string())
        };
        self.add(transaction, cancel).map(drop)
    }

    /// Waits until nothing is staged, also for room in a full queue. Await it before you list or count a queue's messages.
    ///
    /// # Errors
    /// The cause that keeps a message staged, unless that is a full queue.
    pub async fn idle(&self) -> Result<()> {
        self.0.0.idle().await
    }

    fn check_broker(&self, connection: &Connection) -> Result<()> {
        if connection.core.instance_id == self.0.0.connection.core.instance_id {
            return Ok(());
        }
        Err(invalid("The queue belongs to another broker than the outbox. Get both from one `Client`.".into()))
    }

    fn add(
        &self,
        transaction: &idb::Transaction,
        make: impl FnOnce() -> Result<(MessageId, Value)>,
    ) -> Result<MessageId> {
        let FinishOnDrop(relay) = &*self.0;
        let added = make().and_then(|(id, record)| {
            let given = transaction.database().name();
            let own = &relay.database;
            if given != *own {
                return Err(invalid(format!(
                    "The transaction is of the database {given:?}, and the outbox of {own:?}."
                )));
            }
            staging_store(transaction, &relay.store)?.add(&record.0, None).map_err(unavailable)?;
            Ok(id)
        });
        if added.is_ok() {
            // IndexedDB makes the relay's read wait for this transaction.
            relay.catch_up();
        } else {
            abort(transaction);
        }
        added
    }
}

impl PartialEq for Outbox {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Outbox {}

impl fmt::Debug for Outbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Outbox").field(&self.0.0.database).field(&self.0.0.store).finish()
    }
}

struct FinishOnDrop(Rc<Relay>);

impl Drop for FinishOnDrop {
    fn drop(&mut self) {
        self.0.finish();
    }
}

fn staging_store(transaction: &idb::Transaction, name: &str) -> Result<idb::ObjectStore> {
    if !transaction.store_names().iter().any(|own| own == name) {
        return Err(invalid(format!("The transaction does not include the outbox's store {name:?}.")));
    }
    let store = transaction.object_store(name).map_err(unavailable)?;
    if !store.auto_increment() {
        return Err(invalid(format!("An outbox needs auto-increment keys, and the store {name:?} has none.")));
    }
    Ok(store)
}

/// `idb` aborts only a transaction that it is given by value, and a store gives another handle.
fn abort(transaction: &idb::Transaction) {
    if let Some(Ok(store)) = transaction.store_names().first().map(|name| transaction.object_store(name)) {
        // This fails only if the transaction has ended.
        let _ = store.transaction().abort();
    }
}

fn invalid(text: String) -> ClientError {
    ClientError::new(ErrorCode::InvalidArgument, text)
}

fn unavailable(error: idb::Error) -> ClientError {
    ClientError::new(ErrorCode::StorageUnavailable, format!("The outbox can't use its store: {error}"))
}
