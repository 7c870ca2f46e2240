//! A staged record, as `pkg/src/broker/util/staged.ts` defines it.

use std::rc::Rc;

use js_sys::{Date, Reflect, Symbol};
use uuid::Uuid;

use crate::base::browser::cast;
use crate::base::ids::{is_id, text};
use crate::base::{Body, Error, ErrorCode, Instant, Result, Value};
use crate::model::message::is_reserved_header;
use crate::model::{DEFAULT, Delay, Dependency, OutgoingMessage, Thrown};
use crate::outbox::verb::{Staged, StagedRecord, Step};
use crate::verbs::EnqueueOptions;

/// The name of the channel that wakes relays, and of the global with the last staging time.
pub(super) const CHANNEL: &str = "pocket-broker:staged";

// The formats. A relay leaves a record of a later one in its store.
pub(crate) const PLAIN: u32 = 1;
pub(crate) const WITH_AFTER: u32 = 2;
pub(crate) const CANCEL: u32 = 3;
/// Its body is validated already.
const CHECKED: u32 = 4;
pub(crate) const SEND: u32 = 5;

/// Epoch milliseconds. The fraction orders the records and cancels of one millisecond, also with JavaScript's.
fn next_time(start: f64, step: f64) -> Instant {
    let global = js_sys::global();
    let name = Symbol::for_(CHANNEL);
    let now = Date::now();
    let last = Reflect::get(&global, &name).ok().and_then(|last| last.as_f64());
    let time = last.filter(|last| last.floor() == now).unwrap_or(now).max(now + start) + step;
    // If the global object is frozen, only the order within a millisecond is lost.
    let _ = Reflect::set(&global, &name, &time.into());
    time
}

/// A record's time, in the second half of the millisecond: see `stagingTime` in `pkg/src/broker/util/staged.ts`.
pub(crate) fn staging_time() -> Instant {
    next_time(0.5, 0.0)
}

/// Later than every record so far, and not later than the next.
pub(crate) fn cancel_time() -> Instant {
    next_time(0.0, 1.0 / 2_048.0)
}

/// The value for a staging store.
pub(crate) fn write(format: u32, id: Uuid, staged_at: Instant, mut fields: Vec<(&'static str, Value)>) -> Value {
    fields.extend([("format", format.into()), ("messageId", (*text(id)).into()), ("stagedAt", staged_at.into())]);
    Value::object(vec![("pocketBroker", Value::object(fields))])
}

/// A value of a staging store.
pub(crate) enum Stored {
    Record(Box<Record>),
    /// It may be for any queue, so no later record may pass it.
    TooNew(f64),
    /// It was not staged.
    Foreign,
}

/// A staged message or cancel.
pub(crate) struct Record {
    pub(super) key: f64,
    pub(super) id: Uuid,
    pub(super) staged_at: Instant,
    /// For a send, the handle of its conversation.
    pub(crate) queue: Rc<str>,
    pub(crate) step: Step,
    pub(super) options: EnqueueOptions,
    headers: Option<Value>,
    /// Why it can't be delivered, whatever its body is.
    problem: Option<Error>,
    /// As they are stored.
    pub(crate) fields: Value,
}

pub(super) fn id_of(value: &Value) -> Option<Uuid> {
    read_id(&value.field("pocketBroker"))
}

fn read_id(fields: &Value) -> Option<Uuid> {
    Uuid::try_parse(&fields.field("messageId").text().filter(|id| is_id(id))?).ok()
}

pub(crate) fn read(key: &Value, value: &Value) -> Stored {
    let fields = value.field("pocketBroker");
    let (Some(key), Some(format)) = (key.number(), fields.field("format").number()) else { return Stored::Foreign };
    let is = |known: u32| format == f64::from(known);
    let does = |action: &str| fields.field("action").text().as_deref() == Some(action);
    let step = match () {
        () if is(PLAIN) || is(WITH_AFTER) || is(CHECKED) => Step::Enqueue,
        () if is(CANCEL) && does("cancel") => Step::Cancel,
        () if is(SEND) && does("send") => Step::Send,
        () if is(CANCEL) || format >= f64::from(SEND) => return Stored::TooNew(format),
        () => return Stored::Foreign,
    };
    let staged_at = fields.field("stagedAt").number().filter(|time| time.is_finite());
    let queue = fields.field(if step == Step::Send { "conversation" } else { "queue" }).text();
    let (Some(id), Some(staged_at), Some(queue)) = (read_id(&fields), staged_at, queue) else { return Stored::Foreign };
    let (options, headers, problem) = Default::default();
    let mut record = Record { key, id, staged_at, queue: queue.into(), step, options, headers, problem, fields };
    // It keeps its valid options, so that `pending` and `cancel` find it by its key.
    for (name, value) in record.fields.field("options").entries().unwrap_or_default() {
        if !value.is_nothing()
            && let Err(problem) = record.read_option(&name, &value)
        {
            record.problem = Some(problem);
        }
    }
    if record.fields.field("isForeign").boolean() == Some(true) {
        let text = "The staging store had a value that was lost, or that `stage` did not write. See the body.";
        record.problem = Some(Error::new(ErrorCode::StorageCorrupt, text));
    }
    Stored::Record(Box::new(record))
}

/// A text. The first builds have stored options as the application gave them, so it may be a number.
fn key_text(value: &Value) -> Option<Rc<str>> {
    let number = || value.number().and_then(|_| js_sys::JSON::stringify(&value.0).ok()?.as_string());
    value.text().or_else(number).map(Rc::from)
}

impl Record {
    fn read_option(&mut self, name: &str, value: &Value) -> Result<()> {
        let invalid = || Error::invalid_argument(name, "of a staged record has a value that it can't take");
        let number = || value.number().or_else(|| cast(&value.0, "Date").map(Date::get_time)).ok_or_else(invalid);
        let options = &mut self.options;
        match name {
            "key" => options.key = Some(key_text(value).ok_or_else(invalid)?),
            "replace" => options.replace = value.boolean().ok_or_else(invalid)?,
            "ordered" => options.ordered = value.boolean().ok_or_else(invalid)?,
            "priority" => options.priority = number()?,
            "delay" => options.delay = Some(Delay::After(number()?)),
            "deliverAt" => options.delay = Some(Delay::At(number()?)),
            "timeToLive" => options.time_to_live = Some(number()?),
            "dedupeId" => options.dedupe_id = Some(key_text(value).ok_or_else(invalid)?),
            "dedupeWindow" => options.dedupe_window = Some(number()?),
            "after" => {
                for one in value.to_list().unwrap_or_else(|| vec![value.clone()]) {
                    let named = || key_text(&one.field("queue")).zip(key_text(&one.field("key")));
                    let own = key_text(&one).map(|key| (Rc::clone(&self.queue), key));
                    let (queue, key) = own.or_else(named).ok_or_else(invalid)?;
                    options.after.push(Dependency { queue, key });
                }
            }
            "headers" => {
                for (header, text) in value.entries().ok_or_else(invalid)? {
                    if is_reserved_header(&header) || text.text().is_none() {
                        return Err(Error::invalid_argument(name, &format!("can't have this \"{header}\"")));
                    }
                }
                self.headers = Some(value.clone());
            }
            _ => return Err(Error::invalid_argument(name, "is not an option of a staged record")),
        }
        Ok(())
    }

    pub(crate) fn message_type(&self) -> Rc<str> {
        let own = (self.step == Step::Send).then(|| self.fields.field("messageType").text());
        own.flatten().map_or_else(|| DEFAULT.into(), Rc::from)
    }

    /// Whether the call that has staged it has validated its body.
    pub(crate) fn is_checked(&self) -> bool {
        self.fields.field("format").number() == Some(CHECKED.into())
            || self.fields.field("isChecked").boolean() == Some(true)
    }

    /// The record for the engine, whose clock is `skew` ahead of the staging clock.
    pub(crate) fn for_engine(&self, body: Body, problem: Option<Thrown>, skew: f64) -> Staged {
        let headers = self.headers.clone().map(Into::into);
        let record = StagedRecord {
            key: self.key,
            staged_at: self.staged_at.floor() + skew,
            queue: Rc::clone(&self.queue),
            message: OutgoingMessage { message_type: self.message_type(), id: self.id, headers, body },
            options: self.options.clone(),
            problem: self.problem.as_ref().map(Thrown::from).or(problem),
        };
        Staged { record, step: self.step, at: self.staged_at, reason: None }
    }
}
