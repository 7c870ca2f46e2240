//! Where a change goes: into a commit of its own, or into a transaction.

use std::any::Any;
use std::rc::Rc;

use super::connection::Connection;
use super::error::{ClientError, Result};
use super::id::MessageId;
use crate::base::{Error, ErrorCode};
use crate::broker::Broker;
use crate::runtime::call::Execute;
use crate::runtime::transaction::Transaction;
use crate::verbs::send::StoredIds;
use crate::work::{Verb, typed};

#[derive(Debug)]
pub(super) struct Scope {
    pub(super) connection: Rc<Connection>,
    transaction: Option<Rc<Transaction>>,
}

impl Scope {
    pub(super) fn new(connection: &Rc<Connection>, transaction: Option<&Rc<Transaction>>) -> Self {
        Self { connection: Rc::clone(connection), transaction: transaction.cloned() }
    }

    pub(super) async fn call<V: Verb>(&self, verb: V) -> Result<V::Output> {
        Ok(typed(self.execute(Rc::new(verb)).await?)?)
    }

    async fn execute(&self, verb: Rc<dyn Verb>) -> Result<Box<dyn Any>> {
        self.run(async |scope| scope.execute(verb, None).await).await
    }

    pub(super) async fn run<T: 'static>(
        &self,
        call: impl AsyncFnOnce(&dyn Execute) -> Result<T, Error> + 'static,
    ) -> Result<T> {
        let transaction = self.transaction.clone();
        if transaction.as_ref().is_some_and(|other| other.core.instance_id != self.connection.core.instance_id) {
            return Err(ClientError::new(
                ErrorCode::InvalidArgument,
                "The queue or service belongs to another broker than the transaction. Get both from one `Client`.",
            ));
        }
        let run = async move |broker: &Broker| match transaction {
            Some(transaction) => call(&*transaction).await,
            None => call(broker).await,
        };
        self.connection.run(run).await
    }

    /// [`Self::call`], which also runs `committed` after the commit, even if this future is dropped.
    pub(super) async fn call_then(&self, verb: impl Verb, committed: impl FnOnce() + 'static) -> Result<()> {
        let transaction = self.transaction.clone();
        let change = async move |broker: &Broker| {
            if let Some(transaction) = transaction {
                transaction.call(verb).await?;
                transaction.on_commit(committed);
            } else {
                broker.call(verb).await?;
                committed();
            }
            Ok(())
        };
        self.connection.run(change).await
    }

    /// Runs a verb that stores the message `id`. Returns the id under which it has.
    pub(super) async fn store(&self, id: MessageId, verb: impl Verb<Output = StoredIds>) -> Result<MessageId> {
        Ok(self.call(verb).await?.and_then(|ids| ids.first().copied()).map_or(id, MessageId))
    }
}
