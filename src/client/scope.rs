//! Where a change goes: into a commit of its own, or into a transaction.

use std::rc::Rc;

use super::connection::Connection;
use super::error::{ClientError, Result};
use super::id::MessageId;
use crate::base::ErrorCode;
use crate::broker::Broker;
use crate::runtime::call::Call;
use crate::runtime::transaction::Transaction;
use crate::verbs::{Answer, Verb};

#[derive(Debug)]
pub(super) struct Scope {
    pub(super) connection: Rc<Connection>,
    transaction: Option<Rc<Transaction>>,
}

impl Scope {
    pub(super) fn new(connection: &Rc<Connection>, transaction: Option<&Rc<Transaction>>) -> Self {
        Self { connection: Rc::clone(connection), transaction: transaction.cloned() }
    }

    pub(super) async fn call(&self, call: Call) -> Result<Answer> {
        let transaction = self.transaction.clone();
        if transaction.as_ref().is_some_and(|other| other.core.instance_id != self.connection.core.instance_id) {
            return Err(ClientError::new(
                ErrorCode::InvalidArgument,
                "The queue or service belongs to another broker than the transaction. Get both from one `Client`.",
            ));
        }
        let run = async move |broker: &Broker| match transaction {
            Some(transaction) => transaction.call(call, None).await,
            None => broker.call(call, None).await,
        };
        self.connection.run(run).await
    }

    /// [`Self::call`], which also runs `committed` after the commit, even if this future is dropped.
    pub(super) async fn call_then(&self, call: Call, committed: impl FnOnce() + 'static) -> Result<()> {
        let transaction = self.transaction.clone();
        let change = async move |broker: &Broker| {
            if let Some(transaction) = transaction {
                transaction.call(call, None).await?;
                transaction.on_commit(committed);
            } else {
                broker.call(call, None).await?;
                committed();
            }
            Ok(())
        };
        self.connection.run(change).await
    }

    /// Runs a verb that stores the message `id`. A delayed message gets another id, and a duplicate that of the first.
    pub(super) async fn store(&self, id: MessageId, verb: Verb) -> Result<MessageId> {
        Ok(match self.call(Call::Verb(verb)).await? {
            Answer::Delayed(ids) => ids.first().copied().map_or(id, MessageId),
            Answer::Duplicate(first) => MessageId(first),
            _ => id,
        })
    }
}
