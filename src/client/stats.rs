//! What a client has done, and what its database holds.

use std::collections::BTreeMap;
use std::time::SystemTime;

use super::error::Result;
use super::handle::Client;
use super::info::ConversationState;
use super::time::system_time;
use crate::model::State;
use crate::runtime::view::Query;
use crate::views::stats::{self, BrokerStats};

/// What a client has done since it was opened, and what its database holds now. See [`Client::stats`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// Messages that this client has sent on conversations.
    pub sends: u64,
    /// Messages that it has received or handled.
    pub receives: u64,
    /// Messages that it has put into a queue in any way.
    pub enqueued: u64,
    /// Delayed messages that it has delivered.
    pub delayed_dispatched: u64,
    /// Messages that other brokers have acknowledged to it.
    pub transmitted: u64,
    /// Transactions that it has rolled back after they had done something.
    pub rollbacks: u64,
    /// Messages that it has dropped.
    pub dropped: u64,
    /// Timers that it has fired.
    pub timers: u64,
    /// How many of the database's [`conversations`](Client::conversations) are in each state. It has every state.
    pub conversations: BTreeMap<ConversationState, u64>,
    /// Messages in the [`transmission_queue`](Client::transmission_queue).
    pub transmission_queued: u64,
    /// Messages that wait for their time in the broker's own database.
    pub delayed: u64,
    /// Messages that have [`failed`](Client::failed).
    pub failed: u64,
    /// When the ready message that has waited longest was sent.
    pub oldest_ready: Option<SystemTime>,
    /// When the oldest message in the transmission queue was sent.
    pub oldest_transmission: Option<SystemTime>,
}

impl Client {
    /// Figures for monitoring. They come from counters and a few short reads, at any number of messages.
    pub async fn stats(&self) -> Result<Stats> {
        let BrokerStats { counts, gauges, .. } =
            self.connection.run(async |broker| broker.see(stats::Stats).await).await?;
        Ok(Stats {
            sends: counts.sends,
            receives: counts.receives,
            enqueued: counts.enqueued,
            delayed_dispatched: counts.delayed_dispatched,
            transmitted: counts.transmitted,
            rollbacks: counts.rollbacks,
            dropped: counts.dropped,
            timers: counts.timers,
            conversations: State::ALL.into_iter().map(ConversationState::of).zip(gauges.open_conversations).collect(),
            transmission_queued: gauges.transmission_queued,
            delayed: gauges.delayed,
            failed: gauges.failed,
            oldest_ready: gauges.oldest_ready.map(system_time),
            oldest_transmission: gauges.oldest_transmission.map(system_time),
        })
    }
}
