//! The methods of [`Broker`] alone that only the tests call. The two APIs build these verbs and views themselves.

use std::rc::Rc;

use crate::base::{Error, ErrorCode, Instant, Result, Value};
use crate::broker::Broker;
use crate::context::host::Host;
use crate::custom_store;
use crate::model::{MessageOutcome, PendingFilter, QueueOptions, RowFilter, RowQuery, Rows, ServiceChange};
use crate::outbox::verb::{Origin, Relay, Relayed, Staged, StagedRecord, Step, commit_relay};
use crate::rules::resume::Resume;
use crate::runtime::call::Execute;
use crate::runtime::view::Query;
use crate::runtime::wait_for::wait_for;
use crate::verbs::FailedFilter;
use crate::verbs::alter::{AlterQueue, AlterService};
use crate::verbs::receive::check_timeout;
use crate::views::delayed::{CountDelayed, NextDelayed};
use crate::views::failed::SelectFailed;
use crate::views::groups::{ConversationGroup, Groups};
use crate::views::queues::{QueueInfo, Queues};
use crate::views::select::Select;
use crate::views::{Extent, Page};
use crate::work::{Ran, Then, Wait, typed};

impl Broker {
    /// Opens the broker of a database. An empty database gets its instance id and the built-in definitions.
    ///
    /// # Errors
    /// Storage errors; `StorageCorrupt`.
    pub async fn open(host: Host) -> Result<Self> {
        let backend = host.delayed_store.is_some().then(custom_store::backend);
        Self::open_with(host, Value::undefined(), backend).await
    }

    /// `ALTER QUEUE`: sets the options that are given.
    ///
    /// # Errors
    /// `QueueNotFound`, `InvalidArgument`.
    pub async fn alter_queue(&self, name: &str, options: QueueOptions) -> Result<()> {
        self.call(AlterQueue(name.into(), options)).await
    }

    /// `ALTER SERVICE`: changes its contracts or its queue. Its endpoints and rows move with it.
    ///
    /// # Errors
    /// `ServiceNotFound`, `QueueNotFound`, `ContractNotFound`, `InvalidArgument` for a queue's own service.
    pub async fn alter_service(&self, name: &str, change: ServiceChange) -> Result<()> {
        self.call(AlterService(name.into(), change)).await
    }

    /// Moves messages from the error queue back to where they failed, ahead of the messages there. A message stays if
    /// its source has since been dropped or ended. Those that handlers have left on hold are retried in their place.
    /// Returns how many were moved or retried.
    ///
    /// # Errors
    /// `InvalidArgument`; storage errors.
    pub async fn return_to_source(&self, filter: &FailedFilter) -> Result<u64> {
        self.redrive(filter, None, None, false).await
    }

    /// Sets the limit, per queue, on unfinished conversations that remote brokers began.
    #[must_use]
    pub fn with_max_inbound_conversations(mut self, max: u64) -> Self {
        self.max_inbound = Some(max);
        self
    }

    /// Waits until a message has an outcome, for `timeout` milliseconds or without a limit. An unknown id is waited for
    /// too, because its message may still be staged.
    ///
    /// # Errors
    /// As [`Broker::outcomes`]; `Timeout`, `Closed`.
    pub async fn outcome(&self, queue: &str, message_id: &str, timeout: Option<f64>) -> Result<MessageOutcome> {
        check_timeout(timeout)?;
        let filter = PendingFilter { key: None, message_id: Some(message_id.into()) };
        let wait = Wait::new(queue.into(), Some(message_id), timeout.unwrap_or(f64::INFINITY));
        let look = async || {
            let found = self.outcomes(queue, &filter, None, Extent::All).await?.rows.pop();
            Ok(Ran { then: if found.is_some() { Then::Forget } else { Then::Wait }, output: Box::new(found) })
        };
        let found = wait_for(&self.core, self.core.unique(), &wait, None, None, look).await?;
        typed::<Option<MessageOutcome>>(found.output)?.ok_or_else(|| {
            Error::new(ErrorCode::Timeout, format!("The message {message_id} had no outcome within the timeout."))
        })
    }

    /// `commit_relay` of records that are all to be enqueued.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn relay(&self, source: &str, revision: u64, records: Vec<StagedRecord>) -> Result<Relayed> {
        let staged = |record: StagedRecord| Staged { at: record.staged_at, record, step: Step::Enqueue, reason: None };
        let records = records.into_iter().map(staged).collect();
        let relay = Relay {
            source: Rc::from(source),
            revision,
            records,
            polled_at: 0.0,
            validated_by: None,
            origin: Origin::Asked,
        };
        Ok(commit_relay(self, relay).await?.relayed)
    }

    /// Ends the waits of messages that handlers have postponed, except those that a server asked for. A message
    /// whose attempt is running skips the wait that would follow it.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn resume(&self) -> Result<()> {
        self.end_waits(Resume::All { failed_in: Vec::new() }).await
    }

    /// [`select`](Self::select) for the rows that were enqueued with a key, also in an error queue. The cost does not
    /// depend on the other keys.
    ///
    /// # Errors
    /// `QueueNotFound`, `InvalidArgument`.
    pub async fn select_by_key(
        &self,
        queue: &str,
        key: &str,
        filter: &RowFilter,
        position: Option<&[f64]>,
        extent: Extent,
    ) -> Result<Page<Rows>> {
        self.list(Select(queue.into(), RowQuery { filter: filter.clone(), key: Some(key.into()) }), position, extent)
            .await
    }

    /// The rows of all error queues: the configured one, "error", and any other that holds failed messages. Then the
    /// messages that handlers have left on hold, oldest first, to which `limit` and `reverse` do not apply.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub async fn select_failed(
        &self,
        filter: &RowFilter,
        position: Option<&[f64]>,
        extent: Extent,
    ) -> Result<Page<Rows>> {
        self.list(SelectFailed(filter.into(), FailedFilter::default()), position, extent).await
    }

    /// Every queue.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn queues(&self) -> Result<Vec<QueueInfo>> {
        self.see(Queues).await
    }

    /// The conversation groups of one service or of all, and whether they are locked.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn groups(
        &self,
        service: Option<&str>,
        position: Option<&[f64]>,
        extent: Extent,
    ) -> Result<Page<ConversationGroup>> {
        self.list(Groups(service.map(Rc::from)), position, extent).await
    }

    /// How many delayed messages are waiting.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn count_delayed(&self) -> Result<u64> {
        self.see(CountDelayed).await
    }

    /// When the first delayed message is due.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn next_delayed(&self) -> Result<Option<Instant>> {
        self.see(NextDelayed).await
    }
}
