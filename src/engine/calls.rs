//! The verbs and views as methods, so that tests name neither their types nor a trait.
#![expect(missing_docs, reason = "each method has the documentation of its verb or view")]

use std::rc::Rc;

use uuid::Uuid;

use crate::base::{Body, Error, ErrorCode, Instant, Result, Value};
use crate::broker::Broker;
use crate::broker::delayed::reschedule;
use crate::context::host::Host;
use crate::custom_store;
use crate::engine::{ConversationGroup, QueueInfo};
use crate::model::{
    Definitions, Delay, DelayedFilter, DelayedMessage, MessageOutcome, OutgoingMessage, PendingFilter, PendingMessage,
    PendingState, QueueOptions, RowFilter, RowQuery, Rows, ServiceChange,
};
use crate::outbox::verb::{Origin, Relay, Relayed, Staged, StagedRecord, Step, commit_relay};
use crate::rules::archive::PurgeArchive;
use crate::rules::definitions::define::Define;
use crate::rules::resume::Resume;
use crate::runtime::batch::Cancelled;
use crate::runtime::call::{Execute, begin_dialog, calling};
use crate::runtime::transaction::Transaction;
use crate::runtime::view::Query;
use crate::runtime::wait_for::wait_for;
use crate::verbs::alter::{AlterQueue, AlterService};
use crate::verbs::drop::{DropQueue, DropService};
use crate::verbs::end_conversation::EndResult;
use crate::verbs::get_conversation_group::GetConversationGroup;
use crate::verbs::group_state::{GetGroupState, SetGroupState};
use crate::verbs::pending::Action;
use crate::verbs::receive::{Receive, Received, check_timeout};
use crate::verbs::redrive::FailedFilter;
use crate::verbs::send::StoredIds;
use crate::verbs::{
    BeginDialog, BeginTimer, ConversationInfo, Destination, End, EndOptions, Enqueue, EnqueueOptions, Move,
    ReceiveOptions, Send, TimerOptions,
};
use crate::views::archived::Archive;
use crate::views::delayed::{CountDelayed, NextDelayed, NextDue};
use crate::views::endpoints::{Endpoint, EndpointFilter, Info};
use crate::views::failed::SelectFailed;
use crate::views::groups::Groups;
use crate::views::outcomes::Outcomes;
use crate::views::pending::{ListPending, PendingQuery};
use crate::views::pending_count::CountPending;
use crate::views::queues::{Count, Queues};
use crate::views::select::Select;
use crate::views::stats::{BrokerStats, Stats};
use crate::views::transmission::{TransmissionQueue, TransmissionRow};
use crate::views::{Extent, Page, previews};
use crate::work::{Ran, Then, Wait, typed};

#[derive(Default)]
#[expect(missing_debug_implementations, reason = "it holds a function")]
pub struct SendOptions {
    pub delay: Option<Delay>,
    pub time_to_live: Option<f64>,
    /// Ends the call if nothing is stored yet.
    pub cancelled: Option<Cancelled>,
}

impl From<Delay> for SendOptions {
    fn from(delay: Delay) -> Self {
        Self { delay: Some(delay), ..Self::default() }
    }
}

type At<'a> = Option<&'a [f64]>;

macro_rules! shared_calls {
    ($owner:ident) => {
        impl $owner {
            pub async fn begin_dialog(&self, options: BeginDialog) -> Result<ConversationInfo> {
                begin_dialog(self, options).await
            }

            pub async fn send(
                &self,
                to: Vec<Rc<str>>,
                all: Vec<OutgoingMessage>,
                how: SendOptions,
            ) -> Result<Vec<Uuid>> {
                if all.is_empty() || to.is_empty() {
                    return self.check_open().map(|()| Vec::new());
                }
                let given = all.iter().map(|message| message.id).collect();
                let send = Send { delay: how.delay, time_to_live: how.time_to_live, ..Send::new(to, all) };
                Ok(calling::<StoredIds>(self.execute(Rc::new(send), how.cancelled)).await?.unwrap_or(given))
            }

            pub async fn enqueue(&self, to: &str, all: Vec<OutgoingMessage>, how: EnqueueOptions) -> Result<Vec<Uuid>> {
                let given = all.iter().map(|message| message.id).collect();
                Ok(self.call(Enqueue::new(to.into(), all, how)).await?.unwrap_or(given))
            }

            pub async fn begin_conversation_timer(&self, on: &str, ms: Option<f64>, how: TimerOptions) -> Result<()> {
                self.call(BeginTimer::new(&self.core.host, on, ms, how)).await
            }

            pub async fn reschedule(&self, id: &str, to: Instant) -> Result<bool> {
                reschedule(self, id, to).await
            }

            pub async fn end_conversation(&self, handle: &str, options: EndOptions) -> Result<EndResult> {
                self.call(End { handle: handle.into(), options }).await
            }

            pub async fn move_conversation(&self, handle: &str, to: Destination) -> Result<()> {
                self.call(Move { handle: handle.into(), to }).await.map(drop)
            }

            pub async fn get_group_state(&self, group: &str) -> Result<Option<Body>> {
                Ok(self.call(GetGroupState(group.into())).await?.0)
            }

            pub async fn set_group_state(&self, group: &str, state: Body) -> Result<()> {
                self.call(SetGroupState(group.into(), state)).await
            }

            pub async fn select(
                &self,
                queue: &str,
                filter: &RowFilter,
                at: At<'_>,
                extent: Extent,
            ) -> Result<Page<Rows>> {
                self.list(Select(queue.into(), filter.into()), at, extent).await
            }

            pub async fn count(&self, queue: &str, filter: &RowFilter) -> Result<u64> {
                self.see(Count(queue.into(), filter.into())).await
            }

            pub async fn select_by_key(
                &self,
                queue: &str,
                key: &str,
                filter: &RowFilter,
                at: At<'_>,
                extent: Extent,
            ) -> Result<Page<Rows>> {
                self.list(Select(queue.into(), RowQuery { filter: filter.clone(), key: Some(key.into()) }), at, extent)
                    .await
            }

            pub async fn select_failed(&self, filter: &RowFilter, at: At<'_>, extent: Extent) -> Result<Page<Rows>> {
                self.list(SelectFailed(filter.into(), FailedFilter::default()), at, extent).await
            }

            pub async fn archive(&self, filter: &RowFilter, at: At<'_>, extent: Extent) -> Result<Page<Rows>> {
                self.list(Archive(filter.into()), at, extent).await
            }

            pub async fn count_pending(
                &self,
                queue: &str,
                filter: &PendingFilter,
                state: Option<PendingState>,
            ) -> Result<u64> {
                self.see(CountPending(PendingQuery::new(queue, filter, state))).await
            }

            pub async fn outcomes(
                &self,
                queue: &str,
                filter: &PendingFilter,
                at: At<'_>,
                extent: Extent,
            ) -> Result<Page<MessageOutcome>> {
                self.list(Outcomes(queue.into(), filter.clone()), at, extent).await
            }

            pub async fn queues(&self) -> Result<Vec<QueueInfo>> {
                self.see(Queues).await
            }

            pub async fn stats(&self) -> Result<BrokerStats> {
                self.see(Stats).await
            }

            pub async fn info(&self, handle: &str) -> Result<Option<Endpoint>> {
                self.see(Info(handle.into())).await
            }

            pub async fn conversations(
                &self,
                filter: &EndpointFilter,
                at: At<'_>,
                extent: Extent,
            ) -> Result<Page<Endpoint>> {
                self.list(filter.clone(), at, extent).await
            }

            pub async fn groups(
                &self,
                service: Option<&str>,
                at: At<'_>,
                extent: Extent,
            ) -> Result<Page<ConversationGroup>> {
                self.list(Groups(service.map(Rc::from)), at, extent).await
            }

            pub async fn transmission_queue(
                &self,
                of: Option<&str>,
                at: At<'_>,
                size: Extent,
            ) -> Result<Page<TransmissionRow>> {
                let Page { rows, next } = self.list(TransmissionQueue(of.map(Rc::from)), at, size).await?;
                Ok(Page { rows: rows.into_iter().map(|unsent| unsent.row).collect(), next })
            }

            pub async fn delayed(
                &self,
                filter: &DelayedFilter,
                at: At<'_>,
                extent: Extent,
            ) -> Result<Page<DelayedMessage>> {
                self.list(filter.clone(), at, extent).await
            }

            pub async fn count_delayed(&self) -> Result<u64> {
                self.see(CountDelayed).await
            }

            pub async fn next_delayed(&self) -> Result<Option<Instant>> {
                self.see(NextDelayed).await
            }
        }
    };
}

shared_calls!(Broker);
shared_calls!(Transaction);

impl Transaction {
    pub async fn receive(&self, queue: &str, options: ReceiveOptions) -> Result<Vec<Rows>> {
        Ok(self.call(Receive::new(queue, options)).await?.rows)
    }

    pub async fn get_conversation_group(&self, queue: &str, timeout: Option<f64>) -> Result<Option<Rc<str>>> {
        self.call(GetConversationGroup { queue: queue.into(), timeout }).await
    }

    pub async fn pending(&self, queue: &str, at: At<'_>, extent: Extent) -> Result<Page<PendingMessage>> {
        self.list(ListPending(PendingQuery::new(queue, &PendingFilter::default(), None)), at, extent).await
    }

    pub async fn cancel(&self, id: &str) -> Result<bool> {
        previews::cancel_delayed(self, id).await
    }

    pub async fn cancel_pending(&self, of: &str, filter: &PendingFilter, state: Option<PendingState>) -> Result<u64> {
        previews::cancel(self, of, filter, state, Action::Cancel).await
    }

    pub async fn retained(&self, filter: &RowFilter) -> Result<Vec<Rows>> {
        Ok(previews::retained(self, filter, None).await?.rows)
    }
}

impl Broker {
    /// Opens the broker of a database. An empty database gets its instance id and the built-in definitions.
    pub async fn open(host: Host) -> Result<Self> {
        let backend = host.delayed_store.is_some().then(custom_store::backend);
        Self::open_with(host, Value::undefined(), backend).await
    }

    /// Sets the limit, per queue, on unfinished conversations that remote brokers began.
    #[must_use]
    pub fn with_max_inbound_conversations(mut self, max: u64) -> Self {
        self.max_inbound = Some(max);
        self
    }

    /// Waits until a message has an outcome, for `timeout` milliseconds or without a limit. An unknown id is waited for
    /// too, because its message may still be staged.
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

    pub async fn receive(&self, queue: &str, options: ReceiveOptions, stop: Option<Cancelled>) -> Result<Vec<Rows>> {
        Ok(calling::<Received>(self.execute(Rc::new(Receive::new(queue, options)), stop)).await?.rows)
    }

    pub async fn define(&self, definitions: Definitions) -> Result<()> {
        self.call(Define(definitions)).await
    }

    pub async fn alter_queue(&self, name: &str, options: QueueOptions) -> Result<()> {
        self.call(AlterQueue(name.into(), options)).await
    }

    pub async fn alter_service(&self, name: &str, change: ServiceChange) -> Result<()> {
        self.call(AlterService(name.into(), change)).await
    }

    pub async fn drop_queue(&self, name: &str) -> Result<()> {
        self.call(DropQueue(name.into())).await
    }

    pub async fn drop_service(&self, name: &str) -> Result<()> {
        self.call(DropService(name.into())).await
    }

    pub async fn purge_archive(&self, before: f64) -> Result<u64> {
        self.call(PurgeArchive { before }).await
    }

    pub async fn return_to_source(&self, filter: &FailedFilter) -> Result<u64> {
        self.redrive(filter, None, None, false).await
    }

    pub async fn resume(&self) -> Result<()> {
        self.end_waits(Resume::All { failed_in: Vec::new() }).await
    }

    pub async fn pending(
        &self,
        queue: &str,
        filter: &PendingFilter,
        state: Option<PendingState>,
        at: At<'_>,
        extent: Extent,
    ) -> Result<Page<PendingMessage>> {
        self.list(ListPending(PendingQuery::new(queue, filter, state)), at, extent).await
    }

    pub async fn next_due(&self) -> Result<Option<Instant>> {
        self.see(NextDue).await
    }
}
