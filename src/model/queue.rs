//! The queue record. Every commit updates its counters, so `queues()` and `stats()` never count rows.
//!
//! A queue is the set of services on it. The counters are per service, and move with a service to another queue.

use litemap::LiteMap;

use crate::base::{CollectVec, Instant, Result, Role, Value};
use crate::model::change_log::ChangeLog;
use crate::model::conversation::endpoint::EndpointRecord;
use crate::model::conversation::{Conversation, State};
use crate::model::due::{Due, DueKind};
use crate::model::history::{Outage, Pause};
use crate::model::record::{self, Fields, Read, Unreadable};
use crate::store::{Key, StoreName};

/// The counters of one service in its queue.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Counters {
    /// Rows of status 1.
    pub(crate) ready: u64,
    /// Rows of status 0.
    pub(crate) kept: u64,
    /// Rows of status 3.
    pub(crate) copies: u64,
    /// Rows of status 2.
    pub(crate) parked: u64,
    /// Rows that are held back because the queue is off.
    pub(crate) held: u64,
    /// Rows that await transmission, of endpoints whose state allows it.
    pub(crate) outgoing: u64,
    /// Endpoints by state.
    pub(crate) states: [u64; State::COUNT],
    /// The number of endpoints for each nonzero count of consecutive rollbacks. Gives the maximum without a scan.
    pub(crate) trials: LiteMap<u64, u64>,
    /// Incremented when the rollback counts are reset, which invalidates the counts in the endpoints' records.
    pub(crate) epoch: u64,
    /// Unfinished endpoints of conversations that a remote broker began.
    pub(crate) from_outside: u64,
    /// Lanes that hold a dead-lettered message.
    pub(crate) failed: u64,
}

impl Counters {
    pub(crate) fn record(&self, service: u32) -> Value {
        let mut record = vec![Value::from(service)];
        record.extend(record::values(&[self.ready, self.kept, self.copies, self.parked, self.held, self.outgoing]));
        record.extend(self.states.map(record::value));
        let pairs = self.trials.iter().flat_map(|(rollbacks, sides)| [*rollbacks, *sides].map(record::value));
        record.push(Value::list(pairs.collect_vec()));
        record.push(record::value(self.epoch));
        if self.from_outside + self.failed > 0 {
            record.extend(record::values(&[self.from_outside, self.failed]));
        }
        Value::list(record)
    }

    /// Adds an endpoint's rows to the counters. Its attempt counts are invalidated.
    pub(crate) fn add_side(&mut self, conversation: &Conversation, role: Role, side: &EndpointRecord) {
        self.ready += side.unread;
        self.kept += side.kept;
        self.copies += side.copies;
        self.parked += side.parked;
        self.held += side.held_count();
        let outgoing = side.outgoing.as_ref().filter(|outgoing| outgoing.entry.is_some());
        self.outgoing += outgoing.map_or(0, |outgoing| side.next_send.saturating_sub(outgoing.acknowledged));
        self.from_outside += u64::from(conversation.is_from_outside(role));
        self.failed += u64::from(conversation.has_failed());
        self.moved(None, Some(side.state));
        self.epoch = self.epoch.max(side.attempt_counts.epoch + 1);
    }

    /// Adds the counters of another service.
    pub(crate) fn add(&mut self, other: &Self) {
        self.ready += other.ready;
        self.kept += other.kept;
        self.copies += other.copies;
        self.parked += other.parked;
        self.held += other.held;
        self.outgoing += other.outgoing;
        self.from_outside += other.from_outside;
        self.failed += other.failed;
        for (count, more) in self.states.iter_mut().zip(other.states) {
            *count += more;
        }
    }

    /// Moves an endpoint from one count of consecutive rollbacks to another.
    pub(crate) fn tried(&mut self, before: u64, after: u64) {
        if before > 0 {
            self.trials.entry(before).and_modify(|sides| *sides = sides.saturating_sub(1));
        }
        if after > 0 {
            *self.trials.entry(after).or_default() += 1;
        }
        self.trials.retain(|_, sides| *sides > 0);
    }

    /// Moves an endpoint from one state to another. `None`: it did not exist, or was removed.
    pub(crate) fn moved(&mut self, from: Option<State>, to: Option<State>) {
        if let Some(count) = from.and_then(|state| self.states.get_mut(state.index())) {
            *count = count.saturating_sub(1);
        }
        if let Some(count) = to.and_then(|state| self.states.get_mut(state.index())) {
            *count += 1;
        }
    }
}

/// The counters of each service.
pub(crate) fn read_services(records: &[Value]) -> Read<LiteMap<u32, Counters>> {
    let mut services = LiteMap::new();
    for record in records {
        let (service, counters) = read_counters(record)?;
        services.insert(service, counters);
    }
    Ok(services)
}

/// Reads the counters of one service.
fn read_counters(record: &Value) -> Read<(u32, Counters)> {
    let mut fields = Fields::part(record)?;
    let service = fields.small()?;
    let mut counters = Counters {
        ready: fields.number()?,
        kept: fields.number()?,
        copies: fields.number()?,
        parked: fields.number()?,
        held: fields.number()?,
        outgoing: fields.number()?,
        states: [0; State::COUNT],
        trials: LiteMap::new(),
        epoch: 0,
        from_outside: 0,
        failed: 0,
    };
    for state in &mut counters.states {
        *state = fields.optional_number()?.ok_or(Unreadable::Field("a counter is missing"))?;
    }
    let mut pairs = Fields::part(&fields.any())?;
    while let Some(rollbacks) = pairs.optional_number()? {
        counters.trials.insert(rollbacks, pairs.number()?);
    }
    counters.epoch = fields.number()?;
    counters.from_outside = fields.optional_number()?.unwrap_or(0);
    counters.failed = fields.optional_number()?.unwrap_or(0);
    Ok((service, counters))
}

/// A record of the store `queues`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Queue {
    pub(crate) number: u32,
    /// The stamp of the definitions. Reading any queue record thus shows whether the cached catalog is current.
    pub(crate) stamp: u64,
    /// The next queuing order, and the end of its block. Blocks are claimed in rising order, so the numbers rise within
    /// a queue and are unique across queues, but have gaps. The rows of a service that moved here sort by block, not by time.
    pub(crate) next_order: u64,
    pub(crate) end_of_orders: u64,
    /// Incremented at every change of the queue's ready index. Validates a cached receive order.
    pub(crate) index_version: u64,
    pub(crate) services: LiteMap<u32, Counters>,
    /// When the oldest retained row expires, if a due row exists for that.
    pub(crate) oldest_due: Option<Instant>,
    /// The pauses that servers asked for. Some may have ended.
    pub(crate) pauses: Vec<Pause>,
    /// Kept until the destination answers or the queue is empty.
    pub(crate) outages: Vec<Outage>,
    /// A dependency was cancelled since the last `retryNow` of the whole queue. Only then does that read all lanes.
    pub(crate) has_dependents_on_hold: bool,
    pub(crate) log: Option<ChangeLog>,
    /// How many of its pending messages have a dedupe id, wherever they are.
    pub(crate) dedupe_holders: u64,
}

impl Queue {
    pub(crate) fn new(number: u32, stamp: u64) -> Self {
        Self {
            number,
            stamp,
            next_order: 0,
            end_of_orders: 0,
            index_version: 0,
            services: LiteMap::new(),
            oldest_due: None,
            pauses: Vec::new(),
            outages: Vec::new(),
            has_dependents_on_hold: false,
            log: None,
            dedupe_holders: 0,
        }
    }

    /// Changes the counters of one service.
    pub(crate) fn count(&mut self, service: u32, change: impl FnOnce(&mut Counters)) {
        change(self.counters_mut(service));
        self.clear_outages_if_empty();
    }

    fn counters_mut(&mut self, service: u32) -> &mut Counters {
        self.services.entry(service).or_default()
    }

    fn clear_outages_if_empty(&mut self) {
        if !self.outages.is_empty() && self.total(|counters| counters.ready) == 0 {
            self.outages.clear();
        }
    }

    /// A sum over the queue's services.
    pub(crate) fn total(&self, counter: impl Fn(&Counters) -> u64) -> u64 {
        self.services.values().map(counter).sum()
    }

    /// The highest count of rollbacks in a row of one of its conversations.
    pub(crate) fn rollbacks(&self) -> u64 {
        self.services.values().flat_map(|counters| counters.trials.keys()).copied().max().unwrap_or(0)
    }

    /// Resets the rollback counts of all endpoints.
    pub(crate) fn forget_trials(&mut self) {
        for (_, counters) in self.services.iter_mut() {
            counters.trials.clear();
            counters.epoch += 1;
        }
    }

    /// Reads the record with this key.
    pub(crate) fn from_record(number: u32, value: &Value) -> Result<Self> {
        Self::read(value).map_err(|problem| problem.at(StoreName::Queues, &Key::from(number)))
    }

    fn read(record: &Value) -> Read<Self> {
        let mut fields = Fields::open(record)?;
        Ok(Self {
            number: fields.small()?,
            stamp: fields.number()?,
            next_order: fields.number()?,
            end_of_orders: fields.number()?,
            index_version: fields.number()?,
            services: read_services(&fields.list()?)?,
            oldest_due: fields.any().number(),
            pauses: fields.list()?.iter().map(Pause::read).collect::<Read<_>>()?,
            outages: fields.list()?.iter().map(Outage::read).collect::<Read<_>>()?,
            has_dependents_on_hold: fields.flag()?,
            log: ChangeLog::read(&fields.any()),
            dedupe_holders: fields.optional_number()?.unwrap_or(0),
        })
    }

    pub(crate) fn record(&self) -> Value {
        let mut record = vec![Value::from(1u32), Value::from(self.number)];
        record.extend(record::values(&[self.stamp, self.next_order, self.end_of_orders, self.index_version]));
        record
            .push(Value::list(self.services.iter().map(|(service, counters)| counters.record(*service)).collect_vec()));
        record.push(self.oldest_due.map_or_else(Value::null, Value::from));
        let has_more = self.log.is_some() || self.dedupe_holders > 0;
        if !self.pauses.is_empty() || !self.outages.is_empty() || self.has_dependents_on_hold || has_more {
            record.push(Value::list(self.pauses.iter().map(Pause::record).collect_vec()));
            record.push(Value::list(self.outages.iter().map(Outage::record).collect_vec()));
            record.push(Value::from(self.has_dependents_on_hold));
        }
        record.extend(has_more.then(|| self.log.as_ref().map_or_else(Value::undefined, ChangeLog::record)));
        record.extend((self.dedupe_holders > 0).then(|| record::value(self.dedupe_holders)));
        Value::list(record)
    }

    /// The due row at which the queue's oldest retained row expires.
    pub(crate) fn due(number: u32, at: Instant) -> Due {
        Due { at, stamp: 0, kind: DueKind::Retention, number: number.into() }
    }
}
