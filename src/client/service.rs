//! A typed service, and its definition.

use std::fmt;
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::Duration;

use serde::de::DeserializeOwned;

use super::connection::Connection;
use super::conversation::{BeginDialog, Conversation, select};
use super::error::Result;
use super::handler::HandlerError;
use super::id::ConversationHandle;
use super::message::{DialogEvent, Message, Row, read_event};
use super::own_contracts::OwnContracts;
use super::queue::Queue;
use super::receive::Receive;
use super::scope::Scope;
use super::time::millis;
use super::transaction::Transaction;
use super::worker::{Worker, WorkerBuilder};
use crate::model::{Catalog, DEFAULT, Definitions, QueueOptions, SentBy, ServiceOptions, Validation};

/// The options of a [`Service`]. They are stored, and one that is not given keeps its stored value.
///
/// # Errors
/// `DefinitionConflict` if a stored contract has another sender for a message type. Stored contracts and message types
/// that the builder leaves out stay.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct ServiceBuilder<T> {
    connection: Rc<Connection>,
    name: String,
    options: QueueOptions,
    contracts: Vec<(String, Vec<(String, SentBy)>)>,
    body: PhantomData<fn(T) -> T>,
}

awaitable!(ServiceBuilder<T> => Service<T>);

impl<T> ServiceBuilder<T> {
    pub(super) fn new(connection: &Rc<Connection>, name: String) -> Self {
        let (options, contracts, body) = Default::default();
        Self { connection: Rc::clone(connection), name, options, contracts, body }
    }

    /// Whether to keep what the service has sent and received on a conversation, until it ends the conversation. Setting
    /// this also removes the stored bounds that this builder does not give.
    pub fn retention(mut self, is_on: bool) -> Self {
        self.options.retention = Some(is_on);
        self
    }

    /// Turns [`retention`](Self::retention) on, for at most so many messages. The oldest are deleted first.
    pub fn retain_at_most(mut self, messages: u32) -> Self {
        self.options.max_rows = Some(messages.into());
        self.retention(true)
    }

    /// Turns [`retention`](Self::retention) on, and deletes retained messages at this age.
    pub fn retain_for(mut self, age: Duration) -> Self {
        self.options.max_age = Some(millis(age)).filter(|age| age.is_finite());
        self.retention(true)
    }

    /// Defines a contract, which says which end may send which message type, and lets the service accept dialogs on it.
    /// A new service also accepts the contract "DEFAULT", on which both ends send the message type "DEFAULT".
    ///
    /// If another release has added a type, the service's workers leave messages of that type waiting, with the rest of
    /// their conversations. They log that once, and offer each message again every minute.
    pub fn contract<'a>(mut self, name: impl Into<String>, types: impl IntoIterator<Item = (&'a str, SentBy)>) -> Self {
        self.contracts.push((name.into(), types.into_iter().map(|(name, sender)| (name.into(), sender)).collect()));
        self
    }

    async fn run(self) -> Result<Service<T>> {
        let (connection, name) = (Rc::clone(&self.connection), Rc::from(&*self.name));
        // An empty `define` reads what other contexts have defined.
        connection.run(async |broker| broker.define(Definitions::default()).await).await?;
        let QueueOptions { max_age, max_rows, .. } = self.options;
        let contracts = Rc::new(OwnContracts::new(self.contracts.clone()));
        let (queue, definitions) = self.definitions(&connection.core.catalog());
        connection.run(async |broker| broker.define(definitions).await).await?;
        let queue = Queue::new(&connection, queue.into());
        queue.warn_of_limit("retain_for", max_age);
        queue.warn_of_limit("retain_at_most", max_rows);
        Ok(Service { name, queue, contracts })
    }

    /// The service's queue, and definitions that only add to `catalog`.
    fn definitions(self, catalog: &Catalog) -> (String, Definitions) {
        let known = catalog.services.get(&*self.name);
        let queue = known.and_then(|known| catalog.queue_by_number(known.queue));
        let queue = queue.map_or_else(|| self.name.clone(), |queue| queue.name.to_string());
        let mut accepted = Vec::from_iter(known.is_none().then(|| DEFAULT.to_owned()));
        let mut message_types = Vec::new();
        for (contract, types) in &self.contracts {
            if !accepted.contains(contract) {
                accepted.push(contract.clone());
            }
            let missing = types.iter().filter(|(name, _)| !catalog.message_types.contains_key(&**name));
            message_types.extend(missing.map(|(name, _)| (name.clone(), Validation::None)));
        }
        let definitions = Definitions {
            message_types,
            contracts: self.contracts,
            queues: vec![(queue.clone(), self.options)],
            services: vec![(self.name, ServiceOptions { queue: Some(queue.clone()), contracts: accepted })],
            priorities: Vec::new(),
        };
        (queue, definitions)
    }
}

/// One party of conversations, which receives bodies of type `T`. See [`Client::service`](super::Client::service).
///
/// ```ignore-wasm32
/// # use pocket_broker::prelude::*;
/// # pocket_broker::testing::block_on(async {
/// # let client = Client::builder("shop").in_memory().open().await?;
/// let kitchen = client.service::<String>("Kitchen").await?;
/// let _cook = kitchen.activate_with(async |message, tx| {
///     if let DialogEvent::Message(dish) = message.body {
///         tx.send(message.conversation, &format!("Your {dish} is ready")).await?;
///     }
///     Ok(tx.end(message.conversation).await?)
/// });
///
/// let counter = client.service::<String>("Counter").await?;
/// let dialog = counter.begin_dialog("Kitchen").await?;
/// dialog.send("soup").await?;
/// let answer = dialog.receive().timeout(Duration::from_secs(5)).await?;
/// assert_eq!(answer.map(|answer| answer.body), Some(DialogEvent::Message("Your soup is ready".into())));
/// dialog.end().await?;
/// # Ok::<_, ClientError>(()) }).unwrap();
/// ```
pub struct Service<T> {
    name: Rc<str>,
    queue: Queue<T>,
    contracts: Rc<OwnContracts>,
}

impl<T> Service<T> {
    /// The service's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The service's queue, to list or retry its messages. A new service gets a queue of its own name.
    pub fn queue(&self) -> &Queue<T> {
        &self.queue
    }

    /// Begins a conversation with the service `to`. If that is not defined yet, sent messages wait for it.
    pub fn begin_dialog(&self, to: impl Into<String>) -> BeginDialog<T> {
        BeginDialog::new(Scope::new(&self.queue.connection, None), &self.queue, &self.name, to.into())
    }

    /// One of this service's conversations, by the handle from a message or from an earlier visit.
    pub fn conversation(&self, handle: ConversationHandle) -> Conversation<T> {
        Conversation { queue: self.queue.clone(), handle }
    }

    /// The waiting and retained messages of all its conversations, oldest first.
    pub async fn select(&self) -> Result<Vec<Row>> {
        select(&self.queue, None).await
    }
}

impl<T: DeserializeOwned + 'static> Service<T> {
    /// Takes the next message of any of its conversations.
    pub fn receive(&self) -> Receive<T> {
        Receive::new(&self.queue, None)
    }

    /// Starts a worker that calls `handler` with everything that arrives. See [`WorkerBuilder::activate_with`].
    pub fn activate_with(
        &self,
        handler: impl AsyncFn(Message<DialogEvent<T>>, &Transaction) -> Result<(), HandlerError> + 'static,
    ) -> Worker {
        self.worker().activate_with(handler)
    }

    /// Prepares a worker with options.
    pub fn worker(&self) -> WorkerBuilder<DialogEvent<T>> {
        let Queue { connection, name, .. } = &self.queue;
        WorkerBuilder::new(connection, name, Rc::clone(&self.contracts), |row| read_event(row).map(Some))
    }
}

impl Transaction {
    /// [`Service::begin_dialog`] in this transaction.
    pub fn begin_dialog<T>(&self, from: &Service<T>, to: impl Into<String>) -> BeginDialog<T> {
        let scope = Scope::new(&from.queue().connection, Some(&self.engine));
        BeginDialog::new(scope, from.queue(), from.name(), to.into())
    }
}

impl<T> Clone for Service<T> {
    fn clone(&self) -> Self {
        Self { name: Rc::clone(&self.name), queue: self.queue.clone(), contracts: Rc::clone(&self.contracts) }
    }
}

impl<T> PartialEq for Service<T> {
    fn eq(&self, other: &Self) -> bool {
        self.queue == other.queue && self.name == other.name
    }
}

impl<T> Eq for Service<T> {}

impl<T> fmt::Debug for Service<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Service").field(&self.name).finish()
    }
}
