//! The calls about pending messages. They concentrate on one queue and two keys, so that they meet each other and the handlers.

use pocket_broker::engine::definitions::QueueOptions;
use pocket_broker::engine::error::{ErrorCode, Result};
use pocket_broker::engine::{Broker, EnqueueOptions, PendingFilter};

use super::{Answer, Call, Differs, Later, Wanted, later};
use crate::conformance::random::model::{BIN, PLACES};
use crate::conformance::support::chance::Chance;
use crate::lanes::Enqueue;
use crate::model::Model;
use crate::origin::Origin;
use crate::pending::{Limits, Which};
use crate::sabotage::Sabotage;

/// The queue that most of them are about.
const BUSIEST: usize = 2;

#[derive(Clone, Debug)]
pub(crate) enum Pending {
    Cancel(Which),
    RetryNow(Which),
    Limit(usize, Limits),
}

impl Pending {
    /// One of these calls, or an enqueue or a receive for them to act on.
    pub(super) fn think_up(origin: &Origin, chance: &mut Chance) -> Option<Call> {
        let queue = if chance.one_in(5) { chance.pick(&[0, 1, BIN])? } else { BUSIEST };
        Some(match chance.below(20) {
            0..=8 => {
                let count = 1 + chance.below(3);
                let mut enqueue = Enqueue { queue, ..Enqueue::think_up(origin, chance, count) };
                enqueue.replace = enqueue.key.is_some() && chance.one_in(2);
                enqueue.time_to_live = chance.pick(&[1.0, 60.0, 2_500.0, 30_000.0]).filter(|_| chance.one_in(3));
                if origin.mix.has_delays() && chance.one_in(3) {
                    enqueue.dedupe = enqueue.dedupe.filter(|_| origin.shelf.is_none());
                    return Some(Call::Later(Later::Enqueue(enqueue, later::delay(origin, chance)?)));
                }
                origin.note_enqueued(&enqueue);
                Call::Enqueue(enqueue)
            }
            9..=12 => Call::Receive(queue, Wanted::Anything, chance.pick(&[None, Some(1), Some(1), Some(2)])?, None),
            13..=16 => Call::Pending(Self::Cancel(which(origin, chance, queue))),
            17..=18 => Call::Pending(Self::RetryNow(which(origin, chance, queue))),
            _ => {
                let time_to_live = chance.pick(&[None, None, Some(3_000.0), Some(f64::INFINITY)])?;
                let max_length = chance.pick(&[None, Some(3.0), Some(8.0), Some(f64::INFINITY)])?;
                Call::Pending(Self::Limit(queue, Limits { time_to_live, max_length }))
            }
        })
    }

    pub(super) async fn make(&self, origin: &Origin, broker: &Broker) -> Result<Answer> {
        match self {
            Self::Cancel(which) => {
                let mut filter = which.filter();
                filter.key = filter.key.filter(|_| !origin.breaks(Sabotage::CancelAll));
                broker.cancel_pending(PLACES[which.queue], &filter, None, false).await.map(Answer::Count)
            }
            Self::RetryNow(which) => {
                broker.retry_now(PLACES[which.queue], &which.filter(), None).await.map(Answer::Count)
            }
            Self::Limit(queue, Limits { time_to_live, max_length }) => {
                let limits =
                    QueueOptions { time_to_live: *time_to_live, max_length: *max_length, ..Default::default() };
                broker.alter_queue(PLACES[*queue], limits).await.map(|()| Answer::Done)
            }
        }
    }

    pub(super) fn apply(&self, model: &mut Model, answer: Option<&Answer>) -> Result<Result<(), ErrorCode>, Differs> {
        let count = match self {
            Self::Cancel(which) => model.cancel_pending(which),
            Self::RetryNow(which) => model.retry_now(which),
            Self::Limit(queue, limits) => return Ok(model.limit(*queue, *limits)),
        };
        let is_cancelled = |which: &Which| which.one.as_ref().is_some_and(|(_, body)| model.cancelled.contains(body));
        match (count, answer) {
            // As with `Later::Cancel`: all who cancel a message of a custom store at one time may be told that they did.
            (Ok(0), Some(Answer::Count(1))) if matches!(self, Self::Cancel(which) if is_cancelled(which)) => Ok(Ok(())),
            (Ok(count), Some(Answer::Count(told))) if count != *told => Err(Differs(format!("there are {count}"))),
            (count, _) => Ok(count.map(drop)),
        }
    }
}

impl Call {
    /// What it cancels or replaces.
    pub(crate) fn removes(&self) -> Vec<Which> {
        match self {
            Self::Pending(Pending::Cancel(which)) => vec![which.clone()],
            Self::Enqueue(enqueue) | Self::Later(Later::Enqueue(enqueue, _)) => {
                enqueue.replaced().into_iter().collect()
            }
            Self::Commit(done) => done.iter().flat_map(|done| done.call.removes()).collect(),
            _ => Vec::new(),
        }
    }
}

impl Enqueue {
    pub(super) fn options(&self, origin: &Origin) -> EnqueueOptions {
        EnqueueOptions {
            key: self.key.map(Into::into),
            ordered: self.ordered,
            priority: self.priority.into(),
            dedupe_id: self.dedupe.map(|(id, _)| id.into()),
            dedupe_window: self.dedupe.map(|(_, window)| window),
            replace: self.replace && !origin.breaks(Sabotage::NoReplace),
            time_to_live: self.time_to_live.map(|time| match time {
                _ if origin.breaks(Sabotage::ShortLife) => time / 2.0,
                _ if origin.breaks(Sabotage::LongLife) => time + 1e9,
                _ => time,
            }),
            ..EnqueueOptions::default()
        }
    }
}

impl Which {
    pub(crate) fn filter(&self) -> PendingFilter {
        PendingFilter { key: self.key.map(Into::into), message_id: self.one.clone().map(|(id, _)| id) }
    }
}

fn which(origin: &Origin, chance: &mut Chance, queue: usize) -> Which {
    let key = chance.pick(&["a", "b"]);
    match chance.below(8) {
        0..=1 => Which { queue, ..Which::default() },
        2..=4 => Which { queue, key, ..Which::default() },
        _ => {
            let one = match chance.below(4) {
                0 => origin.any_failed(chance),
                1 => origin.any_delayed(chance, None),
                _ => None,
            };
            // System messages have no body that tells them apart.
            let one = one.filter(|(_, body)| body.parse::<u32>().is_ok() && body != "42");
            let one = one.or_else(|| origin.any_enqueued(chance));
            Which { queue, key: key.filter(|_| chance.one_in(4)), one, alone: false }
        }
    }
}
