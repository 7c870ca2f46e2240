//! Changes that are committed together. `queue`, `service` and `conversation` add the methods for their types.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::SystemTime;

use super::connection::{Connection, in_task};
use super::error::{ClientError, Result};
use super::handler::{HandlerError, RetryPolicy};
use super::id::MessageId;
use super::scope::Scope;
use super::time::instant;
use crate::activation::Failed;
use crate::base::ErrorCode;
use crate::broker::delayed::reschedule;
use crate::model::record::float;
use crate::runtime::transaction;
use crate::views::previews;

/// Changes that are committed together or not at all. Dropping it rolls it back. It keeps no IndexedDB transaction open,
/// so you may await anything between its calls.
///
/// A handler borrows the transaction that removes its message, so what it adds there happens exactly once.
///
/// ```ignore-wasm32
/// # use pocket_broker::prelude::*;
/// # pocket_broker::testing::block_on(async {
/// # let client = Client::builder("shop").in_memory().open().await?;
/// # let (orders, invoices) = (client.queue::<String>("orders").await?, client.queue::<u32>("invoices").await?);
/// let tx = client.begin()?;
/// tx.enqueue(&orders, &"soup".into()).await?;
/// tx.enqueue(&invoices, &450).await?;
/// tx.commit().await?;
/// # Ok::<_, ClientError>(()) }).unwrap();
/// ```
#[derive(Debug)]
#[must_use = "dropping a transaction rolls it back"]
pub struct Transaction {
    connection: Rc<Connection>,
    pub(super) engine: Rc<transaction::Transaction>,
    /// A worker will end it.
    is_lent: bool,
    /// That of the worker, if its handler may fail single messages.
    policy: Option<Rc<RetryPolicy>>,
    pub(super) failures: RefCell<Vec<Failed>>,
}

impl Transaction {
    pub(super) fn begin(connection: &Rc<Connection>) -> Result<Self> {
        let engine = connection.begin()?;
        Ok(Self {
            connection: Rc::clone(connection),
            engine,
            is_lent: false,
            policy: None,
            failures: RefCell::default(),
        })
    }

    pub(super) fn lend(
        connection: &Rc<Connection>,
        engine: &Rc<transaction::Transaction>,
        policy: &Rc<RetryPolicy>,
    ) -> Self {
        Self {
            connection: Rc::clone(connection),
            engine: Rc::clone(engine),
            is_lent: true,
            policy: Some(Rc::clone(policy)),
            failures: RefCell::default(),
        }
    }

    /// The same transaction, for a step of a saga.
    pub(super) fn lend_to_step(&self) -> Self {
        Self {
            connection: Rc::clone(&self.connection),
            engine: Rc::clone(&self.engine),
            is_lent: true,
            policy: None,
            failures: RefCell::default(),
        }
    }

    /// [`Client::reschedule`](super::Client::reschedule) in this transaction.
    pub async fn reschedule(&self, id: MessageId, to: SystemTime) -> Result<bool> {
        let engine = Rc::clone(&self.engine);
        self.connection.run(async move |_| reschedule(&*engine, &id.text(), instant(to)).await).await
    }

    /// [`Client::cancel_delayed`](super::Client::cancel_delayed) in this transaction.
    pub async fn cancel_delayed(&self, id: MessageId) -> Result<bool> {
        let engine = Rc::clone(&self.engine);
        self.connection.run(async move |_| previews::cancel_delayed(&engine, &id.text()).await).await
    }

    /// In a handler: fails one of its messages, as if a handler of that message alone had returned `error`. The others
    /// are done in the same commit, except the later messages of its key or conversation, which come again after it. If
    /// the handler returns an error itself, the call has no effect.
    ///
    /// All changes in the transaction still commit, so add none for a failed message. If there are changes, fail those
    /// later messages too. Otherwise the batch is split as after an error, so that no change commits twice.
    ///
    /// # Errors
    /// `InvalidArgument` if the handler did not get this message.
    pub fn fail(&self, id: MessageId, error: impl Into<HandlerError>) -> Result<()> {
        let Some(policy) = &self.policy else {
            return Err(ClientError::new(ErrorCode::InvalidArgument, "`fail` works only in a worker's handler."));
        };
        let failed = policy.failed(id.text(), &error.into());
        // At once, so that the transaction's lists show it.
        failed.add_to(&self.engine, &policy.policy)?;
        self.failures.borrow_mut().push(failed);
        Ok(())
    }

    /// In a long handler: reports how far it has come, in any unit. A message fails after twenty attempts in a row that
    /// were cut off, as by a reload. An attempt that comes further than all before it resets that count.
    ///
    /// In a saga's step, each call also starts the step's [`timeout`](super::SagaBuilder::timeout) again.
    pub fn progress(&self, amount: u64) {
        self.engine.progress(float(amount));
    }

    /// Commits all changes.
    ///
    /// # Errors
    /// The error of a change that is no longer possible; `TransactionClosed` if the page was frozen meanwhile.
    pub async fn commit(self) -> Result<()> {
        in_task(async move { self.engine.commit().await }).await
    }

    pub(super) fn scope(&self) -> Scope {
        Scope::new(&self.connection, Some(&self.engine))
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        // A builder or a running call may still own the engine's transaction.
        if !self.is_lent {
            self.engine.rollback();
        }
    }
}
