//! The transactional outbox, which exists only in a browser. Its records and its checkpoint are those of the npm
//! package, so either language relays what the other has staged.

mod record;

use std::fmt::{self, Display};
use std::future::ready;
use std::rc::Rc;

use futures_util::FutureExt;

use super::connection::Connection;
use super::conversation::SendMessage;
use super::enqueue::Enqueue;
use super::error::{ClientError, Result};
use super::handle::Client;
use super::id::MessageId;
use super::platform::OpenBroker;
use super::queue::Queue;
use crate::base::{ErrorCode, Value};
use crate::outbox::record::cancel_time;
use crate::outbox::{Relay, Source, announce_staged};

/// Every client has one, because the broker may remember a source.
pub(super) fn start_relay(broker: &Rc<OpenBroker>) -> Rc<Relay> {
    let core = Rc::clone(&broker.core);
    let prepare = move |records: &[_]| {
        let catalog = core.catalog();
        ready(records.iter().map(|one| record::prepare(&catalog, one)).collect()).boxed_local()
    };
    let relay = Relay::start(broker, Box::new(prepare));
    relay.wake();
    relay
}

impl Client {
    /// The outbox in the object store `store` of your own database. The store must have auto-increment keys, and hold
    /// nothing else. The broker remembers it: from now on, every client of this broker relays it, also at later visits.
    ///
    /// # Errors
    /// `InvalidArgument` if the database has no such store; `StorageUnavailable` if it is closed.
    pub fn outbox(&self, database: &idb::Database, store: impl Into<String>) -> Result<Outbox> {
        let store = store.into();
        if !database.store_names().contains(&store) {
            let text = format!(
                "The database {:?} has no store {store:?}. Create it with auto-increment keys.",
                database.name()
            );
            return Err(invalid(text));
        }
        let transaction = database.transaction(&[&store], idb::TransactionMode::ReadOnly).map_err(unavailable)?;
        staging_store(&transaction, &store)?;
        let connection = Rc::clone(&self.connection);
        connection.core.staging_clock.get_or_init(|| Box::new(cancel_time));
        let source = connection.relay.source(Source::new(&database.name(), &store));
        source.relays.set(Some(1));
        connection.relay.wake();
        Ok(Outbox { connection, source })
    }
}

/// Stages messages in a transaction of your own database, so that they commit or abort with your writes. After the commit,
/// every call in every tab finds them as if they had been enqueued or sent, even beyond a queue's `max_length`. A *relay*
/// in each open client moves them, exactly once and in order. See [`Client::outbox`].
///
/// Every tab may have an outbox for the same store, in Rust or JavaScript, if all give it to the same broker. The relay has
/// its own connection, which gives way when you upgrade or delete the database. [`Client::delete`] empties the store.
///
/// | If | The message |
/// |---|---|
/// | Its body or an option is invalid | Goes on hold in its key. Without a key, it moves to the error queue |
/// | Its queue is not defined, or its conversation refuses it | Moves to the error queue |
/// | The storage has no room for a copy of its body | Waits in its key, and its body stays staged |
/// | Only JavaScript can check or read its body | Stays staged, and later messages for its queue are refused |
/// | It can't be read from the store, or a newer version has staged it | Stays staged with all later ones |
///
/// In the last three cases, the cause goes to [`on_critical_error`](super::ClientBuilder::on_critical_error), and the relay
/// tries again every 5 seconds. It skips values that are no staged messages, and reports that once. If the store gives no
/// answer for 5 seconds, calls go on without what it holds.
#[derive(Clone)]
pub struct Outbox {
    connection: Rc<Connection>,
    source: Rc<Source>,
}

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
            let (scope, id, enqueue) = message.finish()?;
            self.check_broker(&scope.connection)?;
            if enqueue.options.repeat.is_some() {
                let problem = "can't be staged. Enqueue the series itself, at every start of the app";
                return Err(crate::base::Error::invalid_argument("repeat", problem).into());
            }
            enqueue.check_options()?;
            Ok((id, record::of_enqueue(&enqueue)?))
        })
    }

    /// Adds a message of a conversation to `transaction`. Pass the result of [`Conversation::send`](super::Conversation::send)
    /// without awaiting it. If the conversation has ended or its contract refuses the message, that moves to the error queue.
    ///
    /// # Errors
    /// As [`stage`](Self::stage).
    pub fn stage_send(&self, transaction: &idb::Transaction, message: SendMessage) -> Result<MessageId> {
        self.add(transaction, || {
            let (scope, id, send) = message.finish()?;
            self.check_broker(&scope.connection)?;
            send.check_options()?;
            Ok((id, record::of_send(&send)?))
        })
    }

    /// Adds a cancel to `transaction`. The relay removes the messages of `key` that were staged or enqueued before it.
    ///
    /// # Errors
    /// As [`stage`](Self::stage).
    pub fn stage_cancel<T>(&self, transaction: &idb::Transaction, queue: &Queue<T>, key: impl Display) -> Result<()> {
        let cancel = || {
            self.check_broker(&queue.connection)?;
            let id = queue.connection.core.host.ids.uuid();
            Ok((MessageId(id), record::of_cancel(id, &queue.name, &key.to_string())))
        };
        self.add(transaction, cancel).map(drop)
    }

    /// Waits until what is staged has left the store. No other call needs that.
    ///
    /// # Errors
    /// The cause that keeps a message or its body staged.
    pub async fn idle(&self) -> Result<()> {
        Ok(self.connection.relay.idle(Rc::clone(&self.source), f64::INFINITY).await?)
    }

    fn check_broker(&self, connection: &Connection) -> Result<()> {
        if connection.core.instance_id == self.connection.core.instance_id {
            return Ok(());
        }
        Err(invalid(
            "The queue or conversation belongs to another broker than the outbox. Get both from one `Client`.".into(),
        ))
    }

    fn add(
        &self,
        transaction: &idb::Transaction,
        make: impl FnOnce() -> Result<(MessageId, Value)>,
    ) -> Result<MessageId> {
        let added = make().and_then(|(id, record)| {
            let given = transaction.database().name();
            let own = &self.source.database;
            if given != *own {
                return Err(invalid(format!(
                    "The transaction is of the database {given:?}, and the outbox of {own:?}."
                )));
            }
            staging_store(transaction, &self.source.store)?.add(&record.0, None).map_err(unavailable)?;
            Ok(id)
        });
        if let Ok(MessageId(id)) = added {
            announce_staged(id);
            // IndexedDB makes the relay's read wait for this transaction.
            self.connection.relay.wake();
        } else {
            abort(transaction);
        }
        added
    }
}

impl PartialEq for Outbox {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.source, &other.source)
    }
}

impl Eq for Outbox {}

impl fmt::Debug for Outbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Outbox").field(&self.source.database).field(&self.source.store).finish()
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
