//! The untyped layer below `Client`, for the tests of this crate. It may change in any release.

mod audit;
mod calls;

pub use self::audit::audit;
pub use self::calls::SendOptions;
pub use crate::activation::test_driver::{TestActivation, TestHandler};
pub use crate::base::circuit_breaker::BreakerState;
pub use crate::base::{body, clock, error, ids};
pub use crate::broker::{Broker, LOCK_TIMEOUT};
pub use crate::context::host::Host;
pub use crate::context::locks::{Guard, Locks, Sharing};
pub use crate::model::archive::DropCause;
pub use crate::model::delayed::Delay;
pub use crate::model::delayed::settings::DelayedSettings;
pub use crate::model::delayed::store::{DelayedFilter, DelayedMessage, DelayedMessageStore, Fetched, TransactionMode};
pub use crate::model::dependency::Dependency;
pub use crate::model::failure::{FailedCall, Failure, FailureKind, Finally, Next, Recoverability, Recovered, Thrown};
pub use crate::model::history::{Assessment, History, Outage, Pause, Precedents, Report};
pub use crate::model::message::OutgoingMessage;
pub use crate::model::notification::{
    Critical, Dropped, ElectionMessage, Failed, Notification, Resumed, RoleKind, Subjects,
};
pub use crate::model::outcome::{MessageOutcome, OutcomeState};
pub use crate::model::pending::{Awaited, Obstacles, PendingFilter, PendingMessage, PendingState};
pub use crate::model::reason::Reason;
pub use crate::model::relay::{Receipt, RelayCheckpoint};
pub use crate::model::row_filter::RowFilter;
pub use crate::model::rows::{Message, Rows};
pub use crate::model::series::Repeat;
pub use crate::model::stats::Counts;
pub use crate::model::{conversation, definitions, message};
pub use crate::outbox::verb::{Relayed, StagedRecord};
pub use crate::remote::broker::MAX_INBOUND_CONVERSATIONS;
pub use crate::remote::broker::Transmitted;
pub use crate::remote::deliver::delivery::{DeliverContext, Delivery};
pub use crate::remote::envelope::{Acknowledgement, MessageEnvelope};
pub use crate::remote::inbound::{GivenBody, GivenEnvelope};
pub use crate::remote::transport::{Refusal, Reply, SendResult, Sending, Transport};
pub use crate::runtime::batch::Cancelled;
pub use crate::runtime::core::Listener;
pub use crate::runtime::poller::IDLE as POLLER_IDLE;
pub use crate::runtime::transaction::Transaction;
pub use crate::runtime::view::{Extent, Page};
pub use crate::saga::test_driver::{StepCall, StepError, TestRun, TestSaga};
pub use crate::saga::{PlannedStep, RunState};
pub use crate::verbs::begin_dialog::{BeginDialog, ConversationInfo};
pub use crate::verbs::end_conversation::{EndError, EndOptions, EndResult};
pub use crate::verbs::enqueue::{DEDUPE_WINDOW, EnqueueOptions};
pub use crate::verbs::move_conversation::Destination;
pub use crate::verbs::receive::ReceiveOptions;
pub use crate::verbs::redrive::FailedFilter;
pub use crate::verbs::timer::TimerOptions;
pub use crate::views::endpoints::{Endpoint, EndpointFilter};
pub use crate::views::groups::{ConversationGroup, HeldBy};
pub use crate::views::outcomes::OutcomeChanges;
pub use crate::views::pending_changes::PendingChanges;
pub use crate::views::queues::QueueInfo;
pub use crate::views::stats::{BrokerStats, Gauges};
pub use crate::views::transmission::TransmissionRow;
#[cfg(all(target_arch = "wasm32", feature = "npm"))]
pub use crate::wasm::{RawBroker, RawTransaction};
#[cfg(target_arch = "wasm32")]
pub use crate::web::browser_broker::BrowserBroker;

/// The storage port and its adapters.
pub mod store {
    pub use crate::store::*;
}
