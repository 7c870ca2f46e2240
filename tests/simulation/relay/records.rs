//! The queues of the relay tests, and random records for them.

use pocket_broker::engine::body::Body;
use pocket_broker::engine::definitions::{Definitions, QueueOptions};
use pocket_broker::engine::{Broker, Delay, EnqueueOptions, OutgoingMessage, StagedRecord, Thrown};
use uuid::Uuid;

use crate::conformance::support::chance::Chance;

/// The name of the staging store.
pub(super) const SOURCE: &str = "outbox";
/// Its records may have a `dedupe_id`.
pub(super) const PLAIN: &str = "plain";
/// Its records may replace others.
pub(super) const DRAFTS: &str = "drafts";
/// It has a `max_length`, which holds back no staged record, and retains what its readers receive.
pub(super) const LIMITED: &str = "limited";
/// It does not exist.
pub(super) const UNKNOWN: &str = "unknown";
pub(super) const QUEUES: [&str; 3] = [PLAIN, DRAFTS, LIMITED];

pub(super) const DAY: f64 = 86_400_000.0;
/// Longer than any run, so that a `dedupe_id` is never forgotten.
const DEDUPE_WINDOW: f64 = 36_000.0 * DAY;

pub(super) async fn define(broker: &Broker) {
    let queue = |name: &str| (name.into(), QueueOptions { retention: Some(name == LIMITED), ..Default::default() });
    let definitions = Definitions { queues: QUEUES.map(queue).into(), ..Definitions::default() };
    broker.define(definitions).await.expect("the definitions are valid");
    let limits = QueueOptions { max_length: Some(3.0), ..QueueOptions::default() };
    broker.alter_queue(LIMITED, limits).await.expect("the limit is valid");
}

/// A record whose body is `number`. It often has the queue and key of `previous`, because the broker enqueues such
/// records together. The staging store assigns its key.
pub(super) fn any_record(
    chance: &mut Chance,
    number: usize,
    now: f64,
    previous: Option<&StagedRecord>,
) -> StagedRecord {
    let (queue, key) = match previous.filter(|_| chance.one_in(2)) {
        Some(previous) => (previous.queue.clone(), previous.options.key.clone()),
        None => (
            [PLAIN, PLAIN, PLAIN, DRAFTS, DRAFTS, LIMITED, LIMITED, UNKNOWN][chance.below(8)].into(),
            [None, Some("a"), Some("b"), Some("c")][chance.below(4)].map(Into::into),
        ),
    };
    let delay = chance.one_in(5).then(|| match chance.below(6) {
        0 => Delay::At(now + 500.0),
        1 => Delay::After(30.0 * DAY),
        2 => Delay::After(5_000.0),
        _ => Delay::After(200.0),
    });
    let dedupe_id = (*queue == *PLAIN && chance.one_in(5)).then(|| chance.below(5).to_string().into());
    let replace = *queue == *DRAFTS && key.is_some() && chance.one_in(4);
    let invalid = || Thrown { name: "Invalid".into(), message: "The body is invalid.".into(), code: None };
    StagedRecord {
        key: 0.0,
        staged_at: now,
        queue,
        message: OutgoingMessage {
            message_type: "DEFAULT".into(),
            id: Uuid::from_u64_pair(chance.next(), chance.next()),
            headers: None,
            body: Body::small(number.to_string().as_str().into()),
        },
        options: EnqueueOptions {
            key,
            delay,
            dedupe_id,
            replace,
            dedupe_window: Some(DEDUPE_WINDOW),
            ..EnqueueOptions::default()
        },
        problem: chance.one_in(12).then(invalid),
    }
}

/// When its delay ends.
pub(super) fn due(record: &StagedRecord) -> Option<f64> {
    record.options.delay.map(|delay| match delay {
        Delay::After(ms) => record.staged_at + ms,
        Delay::At(at) => at,
    })
}

/// One line for a trace or a violation.
pub(super) fn show(record: &StagedRecord) -> String {
    let StagedRecord { key, queue, options, .. } = record;
    let number = record.message.body.value.value().text().unwrap_or_default();
    let details = [
        options.key.as_ref().map(|key| format!(", key {key}")),
        options.dedupe_id.as_ref().map(|id| format!(", dedupe id {id}")),
        due(record).map(|due| format!(", due at {}", due - crate::time::START)),
        options.time_to_live.map(|ms| format!(", lives {ms}")),
        options.replace.then(|| ", replace".into()),
        record.problem.as_ref().map(|_| ", invalid".into()),
    ];
    format!("#{number} (at {key}, for {queue}{})", details.into_iter().flatten().collect::<String>())
}
