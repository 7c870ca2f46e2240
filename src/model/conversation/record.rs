//! The encoding of the conversation record.

use std::rc::Rc;

use super::attempted::Attempted;
use super::endpoint::{EndpointRecord, LastError};
use super::links::Links;
use super::reorder::Ahead;
use super::{Conversation, Held, Interval, Outgoing, State, System, SystemRow, Timer, TimerWait};
use crate::base::{Bits, CollectVec, Instant, Result, Value};
use crate::model::attempts::{AttemptCounts, Retry};
use crate::model::expiry::Expiry;
use crate::model::failure::FailedAt;
use crate::model::lane::{LaneKey, LaneRecord};
use crate::model::record::{self, Fields, Read, Unreadable};
use crate::store::{Key, StoreName};

impl Conversation {
    /// Reads the record with this key.
    pub(crate) fn from_record(number: u64, value: &Value) -> Result<Box<Self>> {
        Self::read(number, value)
            .map(Box::new)
            .map_err(|problem| problem.at(StoreName::Conversations, &Key::from(record::float(number))))
    }

    fn read(number: u64, record: &Value) -> Read<Self> {
        let mut fields = Fields::open(record)?;
        if fields.number()? != number {
            return Err(Unreadable::Field("its number is not its key"));
        }
        Ok(Self {
            number,
            bits: Bits::from_halves(fields.number()?, fields.number()?),
            id: fields.text()?,
            contract: fields.text()?,
            created_at: fields.float()?,
            lifetime: read_lifetime(&fields.any())?,
            initiator_service: fields.text()?,
            target_service: fields.text()?,
            to_broker: fields.optional_text()?,
            far_broker: fields.optional_text()?,
            local: fields.any().boolean(),
            initiator: read_side(&fields.any())?,
            target: read_side(&fields.any())?,
            reuse: fields.optional_text()?,
            lane: read_lane(&fields.any())?,
            closes: fields.any().number().zip(fields.optional_number()?),
        })
    }

    /// Rebuilds a dialog from the leading fields of an unreadable record. Its endpoints are empty and in state ER.
    pub(crate) fn salvage(number: u64, record: &Value) -> Option<Box<Self>> {
        let read = || -> Read<Option<Self>> {
            let mut fields = Fields::open(record)?;
            let is_its = fields.number()? == number;
            let mut conversation = Self {
                number,
                bits: Bits::from_halves(fields.number()?, fields.number()?),
                id: fields.text()?,
                contract: fields.text()?,
                created_at: fields.float()?,
                lifetime: {
                    let _over = fields.any();
                    None
                },
                initiator_service: fields.text()?,
                target_service: fields.text()?,
                to_broker: fields.any().text().map(Rc::from),
                far_broker: fields.any().text().map(Rc::from),
                local: fields.any().boolean(),
                initiator: None,
                target: None,
                reuse: None,
                lane: None,
                closes: None,
            };
            let (initiator, target) = (fields.any(), fields.any());
            // The new fence refuses the commit of a transaction that received from the old endpoint.
            let failed = |there: bool| {
                there.then(|| EndpointRecord { fence: 1, ..EndpointRecord::new(0, State::Error, 5, None) })
            };
            // No target is rebuilt for a lane, or for a dialog whose target was never reached.
            conversation.initiator = failed(!initiator.is_null());
            let is_both = conversation.local == Some(true) && conversation.initiator.is_some();
            conversation.target = failed(
                !target.is_null()
                    && (is_both || (conversation.local == Some(false) && conversation.far_broker.is_some())),
            );
            Ok(Some(conversation).filter(|conversation| is_its && !conversation.is_gone()))
        };
        read().unwrap_or(None).map(Box::new)
    }

    pub(crate) fn record(&self) -> Value {
        let (high, low) = self.bits.halves();
        let lifetime =
            self.lifetime.map_or_else(Value::null, |(at, stamp)| Value::list(vec![Value::from(at), optional(stamp)]));
        let side = |side: &Option<EndpointRecord>| side.as_ref().map_or_else(Value::null, EndpointRecord::record);
        let mut conversation = vec![
            Value::from(1u32),
            record::value(self.number),
            record::value(high),
            record::value(low),
            Value::from(&*self.id),
            Value::from(&*self.contract),
            Value::from(self.created_at),
            lifetime,
            Value::from(&*self.initiator_service),
            Value::from(&*self.target_service),
            record::optional(self.to_broker.as_deref()),
            record::optional(self.far_broker.as_deref()),
            self.local.map_or_else(Value::null, Value::from),
            side(&self.initiator),
            side(&self.target),
            record::optional(self.reuse.as_deref()),
            self.lane.as_ref().map_or_else(Value::null, |lane| {
                let failed = lane.failed.as_ref().map_or_else(Value::null, |failed| failed.record());
                Value::list(vec![lane.key.record(), record::value(lane.base), failed])
            }),
        ];
        if let Some((at, stamp)) = self.closes {
            conversation.extend([Value::from(at), record::value(stamp)]);
        }
        Value::list(conversation)
    }
}

fn read_lane(value: &Value) -> Read<Option<LaneRecord>> {
    if !value.is_list() {
        return Ok(None);
    }
    let mut fields = Fields::part(value)?;
    Ok(Some(LaneRecord {
        key: LaneKey::read(&fields.any())?,
        base: fields.number()?,
        failed: FailedAt::read(&fields.any())?.map(Rc::new),
    }))
}

fn read_lifetime(value: &Value) -> Read<Option<(Instant, Option<u64>)>> {
    if !value.is_list() {
        return Ok(None);
    }
    let mut fields = Fields::part(value)?;
    Ok(Some((fields.float()?, fields.optional_number()?)))
}

impl EndpointRecord {
    fn record(&self) -> Value {
        let intervals = |list: &[Interval]| {
            Value::list(
                list.iter()
                    .flat_map(|interval| [record::value(interval.from), record::value(interval.to)])
                    .collect_vec(),
            )
        };
        let system = |row: &SystemRow| {
            let mut fields = vec![
                Value::from(row.kind.number()),
                record::value(row.number),
                Value::from(row.held),
                Value::from(row.own),
            ];
            fields.extend(row.timer.as_deref().map(Value::from));
            Value::list(fields)
        };
        let mut side = vec![
            Value::from(self.service),
            record::value(u64::try_from(self.state.index()).unwrap_or_default()),
            Value::from(self.priority),
            record::optional(self.group.as_deref()),
        ];
        side.extend(
            [self.next_send, self.next_expected, self.cursor, self.unread, self.kept, self.copies, self.parked]
                .map(record::value),
        );
        side.extend([
            intervals(&self.kept_intervals),
            intervals(&self.copied_intervals),
            Value::list(self.system.iter().map(system).collect_vec()),
        ]);
        side.extend([record::value(self.next_system), optional(self.entry)]);
        side.push(
            self.held
                .map_or_else(Value::null, |held| Value::list(vec![record::value(held.from), Value::from(held.ends)])),
        );
        side.push(optional(self.held_entry));
        side.extend(record::values(&[self.fence, self.runs, self.first_order, self.last_order]));
        side.extend([Value::from(self.has_bodies), Value::from(self.has_group_state)]);
        side.push(self.outgoing.as_ref().map_or_else(Value::null, |outgoing| outgoing.record(self.next_send)));
        side.push(Value::list(self.timers.iter().map(Timer::record).collect_vec()));
        side.push(self.attempt_counts.record());
        side.push(self.retry.as_ref().map_or_else(Value::null, |retry| retry.record()));
        // Trailing fields are left out while they have their defaults.
        let has_attempts =
            self.retry.is_some() || self.attempt_counts.was_begun || self.attempted != Attempted::default();
        let has_wait = self.timer_wait != TimerWait::default();
        let has_last = self.links.is_some() || self.error.is_some() || !self.passing.is_empty() || has_wait;
        let needs_attempts = has_attempts || has_last || self.archive.is_some();
        let needs_removals = !self.gaps.is_empty() || self.expiry.is_some() || needs_attempts;
        let is_ahead = self.ahead != Ahead::default();
        if self.delayed > 0 || is_ahead || needs_removals {
            side.push(record::value(self.delayed));
        }
        if is_ahead || needs_removals {
            side.push(if is_ahead { self.ahead.record() } else { Value::null() });
        }
        if needs_removals {
            side.extend([intervals(&self.gaps), self.expiry.map_or_else(Value::null, Expiry::record)]);
        }
        if needs_attempts {
            side.push(self.attempted.record());
        }
        let passing =
            (!self.passing.is_empty()).then(|| Value::list(self.passing.iter().map(Retry::record).collect_vec()));
        let wait = [record::value(self.timer_wait.since), Value::from(self.timer_wait.defers_end)];
        let [since, defers_end] = wait.map(|field| has_wait.then_some(field));
        let last = [
            self.links.as_ref().map(Links::record),
            self.error.as_ref().map(|error| error.body()),
            passing,
            since,
            defers_end,
            self.archive.map(Value::from),
        ];
        let needed = last.iter().rposition(Option::is_some).map_or(0, |index| index + 1);
        side.extend(last.into_iter().take(needed).map(|field| field.unwrap_or_else(Value::undefined)));
        Value::list(side)
    }
}

fn read_side(value: &Value) -> Read<Option<EndpointRecord>> {
    if value.is_nothing() {
        return Ok(None);
    }
    let mut fields = Fields::part(value)?;
    let service = fields.small()?;
    let state = usize::try_from(fields.number()?)
        .ok()
        .and_then(|index| State::ALL.get(index).copied())
        .ok_or(Unreadable::Field("an unknown state"))?;
    let mut side = EndpointRecord::new(service, state, fields.small()?, fields.optional_text()?);
    for number in [
        &mut side.next_send,
        &mut side.next_expected,
        &mut side.cursor,
        &mut side.unread,
        &mut side.kept,
        &mut side.copies,
        &mut side.parked,
    ] {
        *number = fields.number()?;
    }
    side.kept_intervals = read_intervals(&fields.any())?;
    side.copied_intervals = read_intervals(&fields.any())?;
    side.system = fields.list()?.iter().map(read_system).collect::<Read<_>>()?;
    side.next_system = fields.number()?;
    side.entry = fields.optional_number()?;
    side.held = read_held(&fields.any())?;
    side.held_entry = fields.optional_number()?;
    for number in [&mut side.fence, &mut side.runs, &mut side.first_order, &mut side.last_order] {
        *number = fields.number()?;
    }
    side.has_bodies = fields.flag()?;
    side.has_group_state = fields.flag()?;
    side.outgoing = Outgoing::read(&fields.any())?;
    side.timers = fields.list()?.iter().map(Timer::read).collect::<Read<_>>()?;
    side.attempt_counts = AttemptCounts::read(&fields.any())?;
    side.retry = Retry::read(&fields.any())?.map(Box::new);
    // Most records end here.
    if fields.left() == 0 && side.retry.is_none() && !side.attempt_counts.was_begun {
        return Ok(Some(side));
    }
    side.delayed = fields.optional_number()?.unwrap_or(0);
    side.ahead = Ahead::read(&fields.any())?;
    let gaps = fields.any();
    if !gaps.is_undefined() {
        side.gaps = read_intervals(&gaps)?;
        let mut end = side.cursor;
        let mut follows = |gap: &Interval| std::mem::replace(&mut end, gap.to) < gap.from && gap.from < gap.to;
        if !side.gaps.iter().all(&mut follows) {
            return Err(Unreadable::Field("its gaps are out of order"));
        }
    }
    side.expiry = Expiry::read(&fields.any())?;
    let attempted = fields.any();
    if attempted.is_undefined() {
        // An older build has stored only whether a row may have been sent.
        let sent = side.retry.as_ref().filter(|retry| !retry.is_unsent).map(|retry| retry.row);
        let begun = side.attempt_counts.was_begun.then(|| side.first_message());
        for row in sent.into_iter().chain(begun) {
            side.set_may_be_applied(row);
        }
    } else {
        side.attempted = Attempted::read(&attempted)?;
    }
    side.links = Links::read(&fields.any())?;
    let error = fields.any();
    side.error = (!error.is_undefined()).then(|| Rc::new(LastError::of(&error)));
    for retry in fields.list()? {
        side.passing.extend(Retry::read(&retry)?);
    }
    side.timer_wait = TimerWait { since: fields.optional_number()?.unwrap_or(0), defers_end: fields.flag()? };
    side.archive = fields.any().boolean();
    Ok(Some(side))
}

fn read_intervals(value: &Value) -> Read<Vec<Interval>> {
    let mut fields = Fields::part(value)?;
    (0..fields.left() / 2).map(|_| Ok(Interval { from: fields.number()?, to: fields.number()? })).collect()
}

fn read_system(value: &Value) -> Read<SystemRow> {
    let mut fields = Fields::part(value)?;
    Ok(SystemRow {
        kind: System::from_number(fields.number()?)?,
        number: fields.number()?,
        held: fields.flag()?,
        own: fields.flag()?,
        timer: fields.optional_text()?,
    })
}

impl System {
    fn number(self) -> u32 {
        match self {
            Self::DialogTimer => 0,
            Self::Error => 1,
            Self::Returned => 2,
        }
    }

    fn from_number(number: u64) -> Read<Self> {
        match number {
            0 => Ok(Self::DialogTimer),
            1 => Ok(Self::Error),
            2 => Ok(Self::Returned),
            other => Err(Unreadable::Format(other)),
        }
    }
}

fn read_held(value: &Value) -> Read<Option<Held>> {
    if !value.is_list() {
        return Ok(None);
    }
    let mut fields = Fields::part(value)?;
    Ok(Some(Held { from: fields.number()?, ends: fields.flag()? }))
}

fn optional(number: Option<u64>) -> Value {
    number.map_or_else(Value::null, record::value)
}

impl Timer {
    fn record(&self) -> Value {
        Value::list(vec![Value::from(&*self.name), Value::from(self.at), record::value(self.stamp)])
    }

    fn read(value: &Value) -> Read<Self> {
        let mut fields = Fields::part(value)?;
        Ok(Self { name: fields.text()?, at: fields.float()?, stamp: fields.number()? })
    }
}
