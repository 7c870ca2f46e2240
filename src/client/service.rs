//! A typed service, and its definition.

use std::fmt;
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::connection::Connection;
use super::contract::{Contract, Definition, Untyped};
use super::conversation::{BeginDialog, Conversation};
use super::error::Result;
use super::handler::HandlerError;
use super::id::ConversationHandle;
use super::message::{DialogEvent, Message};
use super::queue::Queue;
use super::receive::Receive;
use super::scope::Scope;
use super::time::millis;
use super::transaction::Transaction;
use super::worker::{Worker, WorkerBuilder};
use crate::model::{Catalog, DEFAULT, Definitions, QueueOptions, SentBy, ServiceOptions, Validation};
use crate::rules::definitions::define::Define;
use crate::runtime::call::Execute;

/// The options of a [`Service`]. They are stored, and one that is not given keeps its stored value.
///
/// # Errors
/// `DefinitionConflict` if a stored contract has another sender for a message type. Stored contracts and message types
/// that the builder leaves out stay. `InvalidArgument` if a type of a [`Contract`] is no enum.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct ServiceBuilder<T, S = Untyped> {
    connection: Rc<Connection>,
    name: String,
    options: QueueOptions,
    contracts: Vec<(String, Vec<(String, SentBy)>)>,
    /// The contracts that it accepts as a target.
    accepted: Vec<String>,
    typed: Option<Result<Definition>>,
    body: PhantomData<fn(T, S) -> T>,
}

awaitable!(ServiceBuilder<T, S> => Service<T, S>);

impl<T> ServiceBuilder<T> {
    pub(super) fn new(connection: &Rc<Connection>, name: String) -> Self {
        let (options, contracts, accepted, body) = Default::default();
        Self { connection: Rc::clone(connection), name, options, contracts, accepted, typed: None, body }
    }

    /// Defines a contract by the names of its message types and their senders, and lets the service accept dialogs on it.
    /// A new service also accepts the contract "DEFAULT", on which both ends send the message type "DEFAULT".
    ///
    /// A message of a type that only another release has is [skipped](Queue#variants-of-other-releases).
    pub fn contract<'a>(mut self, name: impl Into<String>, types: impl IntoIterator<Item = (&'a str, SentBy)>) -> Self {
        let name = name.into();
        self.accepted.push(name.clone());
        self.contracts.push((name, types.into_iter().map(|(name, sender)| (name.into(), sender)).collect()));
        self
    }

    /// Defines a [`Contract`], and makes the service begin its conversations with it.
    pub fn initiates<S>(self, contract: Contract<S, T>) -> ServiceBuilder<T, S>
    where
        S: Serialize + DeserializeOwned,
        T: DeserializeOwned,
    {
        self.with(contract.definition())
    }

    /// Defines a [`Contract`], and lets other services begin conversations with this one on it.
    pub fn accepts<S>(mut self, contract: Contract<T, S>) -> ServiceBuilder<T, S>
    where
        S: Serialize + DeserializeOwned,
        T: DeserializeOwned,
    {
        self.accepted.push(contract.name().into());
        self.with(contract.definition())
    }

    fn with<S>(self, typed: Result<Definition>) -> ServiceBuilder<T, S> {
        let Self { connection, name, options, contracts, accepted, .. } = self;
        ServiceBuilder { connection, name, options, contracts, accepted, typed: Some(typed), body: PhantomData }
    }
}

impl<T, S> ServiceBuilder<T, S> {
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

    async fn run(mut self) -> Result<Service<T, S>> {
        let typed = self.typed.take().transpose()?;
        let contract = typed.as_ref().map(|typed| typed.name);
        self.contracts.extend(typed.as_ref().map(|typed| (typed.name.into(), typed.senders.clone())));
        let empty = typed.map(|typed| typed.empty).unwrap_or_default();
        let (connection, name) = (Rc::clone(&self.connection), Rc::from(&*self.name));
        // An empty `define` reads what other contexts have defined.
        connection.run(async |broker| broker.call(Define(Definitions::default())).await).await?;
        let QueueOptions { max_age, max_rows, .. } = self.options;
        // Without the service, because other builders may give it more contracts.
        let own = Definitions { contracts: self.contracts.clone(), ..Definitions::default() };
        let (queue, definitions) = self.definitions(&connection.core.catalog(), &empty);
        connection.run(async |broker| broker.call(Define(definitions)).await).await?;
        let queue = Queue::new(&connection, queue.into());
        queue.release.contracts.add(&own);
        queue.warn_of_limit("retain_for", max_age);
        queue.warn_of_limit("retain_at_most", max_rows);
        Ok(Service { name, queue, contract, sends: PhantomData })
    }

    /// The service's queue, and definitions that only add to `catalog`.
    fn definitions(self, catalog: &Catalog, empty: &[&str]) -> (String, Definitions) {
        let known = catalog.services.get(&*self.name);
        let queue = known.and_then(|known| catalog.queue_by_number(known.queue));
        let queue = queue.map_or_else(|| self.name.clone(), |queue| queue.name.to_string());
        let mut accepted = self.accepted;
        if known.is_none() {
            accepted.push(DEFAULT.into());
        }
        accepted.sort();
        accepted.dedup();
        let mut message_types = Vec::new();
        for (_, types) in &self.contracts {
            let missing = types.iter().filter(|(name, _)| !catalog.message_types.contains_key(&**name));
            for (name, _) in missing {
                let validation = if empty.contains(&name.as_str()) { Validation::Empty } else { Validation::None };
                message_types.push((name.clone(), validation));
            }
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

/// One party of conversations, which receives bodies of type `T`. With a [`Contract`], it sends the enum `S`. See
/// [`Client::service`](super::Client::service).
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
pub struct Service<T, S = Untyped> {
    name: Rc<str>,
    queue: Queue<T>,
    /// The name of the contract that `S` belongs to.
    pub(super) contract: Option<&'static str>,
    sends: PhantomData<fn() -> S>,
}

impl<T, S> Service<T, S> {
    /// The service's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The service's queue, to list or retry its messages. A new service gets a queue of its own name.
    pub fn queue(&self) -> &Queue<T> {
        &self.queue
    }

    /// Begins a conversation with the service `to`. If that is not defined yet, sent messages wait for it.
    pub fn begin_dialog(&self, to: impl Into<String>) -> BeginDialog<T, S> {
        BeginDialog::new(Scope::new(&self.queue.connection, None), self, to.into())
    }

    /// One of this service's conversations, by the handle from a message or from an earlier visit.
    ///
    /// A handle does not say whose it is, and this call reads nothing. With another service's handle, `send`, `end` and the
    /// like act on that service's end of the conversation. [`Conversation::info`] names the service.
    pub fn conversation<Any>(&self, handle: ConversationHandle<Any>) -> Conversation<T, S> {
        Conversation { queue: self.queue.clone(), handle: ConversationHandle::new(handle.0) }
    }
}

impl<T: DeserializeOwned + 'static, S: 'static> Service<T, S> {
    /// Takes the next message of any of its conversations.
    pub fn receive(&self) -> Receive<T, S> {
        Receive::new(&self.queue, None)
    }

    /// Starts a worker that calls `handler` with everything that arrives. See [`WorkerBuilder::activate_with`].
    pub fn activate_with(
        &self,
        handler: impl AsyncFn(Message<DialogEvent<T>, S>, &Transaction) -> Result<(), HandlerError> + 'static,
    ) -> Worker {
        self.worker().activate_with(handler)
    }

    /// Prepares a worker with options.
    pub fn worker(&self) -> WorkerBuilder<DialogEvent<T>, S> {
        let Queue { connection, name, release, .. } = &self.queue;
        WorkerBuilder::new(connection, name, Rc::clone(release), |release, row| release.event(row).map(Some))
    }
}

impl Transaction {
    /// [`Service::begin_dialog`] in this transaction.
    pub fn begin_dialog<T, S>(&self, from: &Service<T, S>, to: impl Into<String>) -> BeginDialog<T, S> {
        let scope = Scope::new(&from.queue().connection, Some(&self.engine));
        BeginDialog::new(scope, from, to.into())
    }
}

impl<T, S> Clone for Service<T, S> {
    fn clone(&self) -> Self {
        Self { name: Rc::clone(&self.name), queue: self.queue.clone(), ..*self }
    }
}

impl<T, S> PartialEq for Service<T, S> {
    fn eq(&self, other: &Self) -> bool {
        self.queue == other.queue && self.name == other.name
    }
}

impl<T, S> Eq for Service<T, S> {}

impl<T, S> fmt::Debug for Service<T, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Service").field(&self.name).finish()
    }
}
