//! A staged record, as `pkg/src/util/staged.ts` defines it.

use std::collections::BTreeMap;
use std::rc::Rc;

use js_sys::{Date, Reflect, Symbol};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::base::ids::{is_id, text};
use crate::base::{Body, Error, ErrorCode, Instant, Value};
use crate::client::body::{decode_named, encode, headers};
use crate::client::error::{ClientError, Result};
use crate::client::id::MessageId;
use crate::client::platform::format;
use crate::client::remote::validation::validate;
use crate::model::{Catalog, DEFAULT, Delay, Dependency, OutgoingMessage, Thrown, Verdict};
use crate::verbs::relay::{Staged, StagedRecord, Step};
use crate::verbs::{Enqueue, EnqueueOptions};
use crate::web::convert::Opaque;

/// The name of the channel that wakes relays, and of the global with the last staging time.
pub(super) const CHANNEL: &str = "pocket-broker:staged";

// The formats. A relay leaves a record of a later one in its store.
const PLAIN: u32 = 1;
const WITH_AFTER: u32 = 2;
const CANCEL: u32 = 3;
/// Its body is validated already.
const CHECKED: u32 = 4;

/// The options of JavaScript's `enqueue`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Options {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<Rc<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    replace: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ordered: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    delay: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deliver_at: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    time_to_live: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dedupe_id: Option<Rc<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dedupe_window: Option<f64>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    headers: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    after: Vec<Awaited>,
    #[serde(flatten, skip_serializing)]
    unknown: BTreeMap<String, IgnoredAny>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Awaited {
    queue: Rc<str>,
    key: Rc<str>,
}

/// Epoch milliseconds. The fraction orders the records and cancels of one millisecond, also with JavaScript's.
fn staging_time(step: f64) -> Instant {
    let global = js_sys::global();
    let name = Symbol::for_(CHANNEL);
    let now = Date::now();
    let last = Reflect::get(&global, &name).ok().and_then(|last| last.as_f64());
    let time = last.filter(|last| last.floor() == now).unwrap_or(now) + step;
    // If the global object is frozen, only the order within a millisecond is lost.
    let _ = Reflect::set(&global, &name, &time.into());
    time
}

/// Later than every record so far, and not later than the next.
pub(super) fn cancel_time() -> Instant {
    staging_time(1.0 / 2_048.0)
}

pub(super) fn of_message(enqueue: &Enqueue) -> Result<(MessageId, Value)> {
    let Enqueue { queue, messages, options, .. } = enqueue;
    let after = &options.after;
    let message = messages.first().ok_or_else(|| Error::internal("an enqueue has a message"))?;
    let usual = EnqueueOptions::default();
    let mut staged = Options {
        key: options.key.clone(),
        replace: options.replace.then_some(true),
        ordered: (options.ordered != usual.ordered).then_some(options.ordered),
        priority: (options.priority != usual.priority).then_some(options.priority),
        time_to_live: options.time_to_live,
        dedupe_id: options.dedupe_id.clone(),
        dedupe_window: options.dedupe_window,
        headers: message.headers.as_ref().map(|stored| headers(&stored.value())).unwrap_or_default(),
        after: after.iter().map(|one| Awaited { queue: Rc::clone(&one.queue), key: Rc::clone(&one.key) }).collect(),
        ..Options::default()
    };
    match options.delay {
        Some(Delay::After(delay)) => staged.delay = Some(delay),
        Some(Delay::At(time)) => staged.deliver_at = Some(time),
        None => {}
    }
    let own = vec![
        ("format", if after.is_empty() { PLAIN } else { WITH_AFTER }.into()),
        ("stagedAt", staging_time(0.0).into()),
        ("body", message.body.value.value()),
    ];
    write(message.id, queue, &staged, own)
}

pub(super) fn of_cancel(id: Uuid, queue: &str, key: String) -> Result<(MessageId, Value)> {
    let own = vec![("format", CANCEL.into()), ("stagedAt", cancel_time().into()), ("action", "cancel".into())];
    write(id, queue, &Options { key: Some(key.into()), ..Options::default() }, own)
}

fn write(
    id: Uuid,
    queue: &str,
    options: &Options,
    mut fields: Vec<(&'static str, Value)>,
) -> Result<(MessageId, Value)> {
    let options = encode(options)?.value.value();
    fields.extend([("messageId", (*text(id)).into()), ("queue", queue.into()), ("options", options)]);
    Ok((MessageId(id), Value::object(vec![("pocketBroker", Value::object(fields))])))
}

/// A value of a staging store.
pub(super) enum Stored {
    Record(Box<Record>),
    /// It may be for any queue, so no later record may pass it.
    TooNew(ClientError),
    /// It was not staged.
    Foreign,
}

/// A staged message or cancel.
pub(super) struct Record {
    pub(super) store_key: f64,
    pub(super) id: Uuid,
    pub(super) queue: Rc<str>,
    pub(super) is_cancel: bool,
    is_checked: bool,
    staged_at: Instant,
    options: Options,
    /// Why it goes to the error queue.
    problem: Option<ClientError>,
    /// All its fields, until it is [`without_body`](Self::without_body).
    fields: Value,
}

pub(super) fn id_of(value: &Value) -> Option<Uuid> {
    let id = value.field("pocketBroker").field("messageId").text().filter(|id| is_id(id))?;
    Uuid::try_parse(&id).ok()
}

pub(super) fn read(key: &Value, value: &Value) -> Stored {
    let fields = value.field("pocketBroker");
    let (Some(store_key), Some(format)) = (key.number(), fields.field("format").number()) else {
        return Stored::Foreign;
    };
    let is_cancel = format == f64::from(CANCEL);
    if format > f64::from(CHECKED) || (is_cancel && fields.field("action").text().as_deref() != Some("cancel")) {
        let text =
            format!("A staged record has the format {format}. It stays staged for a newer build: reload the page.");
        return Stored::TooNew(ClientError::new(ErrorCode::VersionTooNew, text));
    }
    let staged_at = fields.field("stagedAt").number().filter(|time| time.is_finite());
    let is_known = [PLAIN, WITH_AFTER, CANCEL, CHECKED].map(f64::from).contains(&format);
    let (true, Some(id), Some(staged_at), Some(queue)) =
        (is_known, id_of(value), staged_at, fields.field("queue").text())
    else {
        return Stored::Foreign;
    };
    let given = fields.field("options");
    let (options, mut problem) = match read_options(&given) {
        Ok(options) => (options, None),
        // With its key, `pending` and `cancel` find the failed message.
        Err(error) => (Options { key: given.field("key").text().map(Into::into), ..Options::default() }, Some(error)),
    };
    if fields.field("isForeign").boolean() == Some(true) {
        let text = "A JavaScript relay could not read a value of the staging store, and has left this notice.";
        problem = Some(ClientError::new(ErrorCode::StorageCorrupt, text));
    }
    let is_checked = format == f64::from(CHECKED);
    let queue = queue.into();
    Stored::Record(Box::new(Record {
        store_key,
        id,
        queue,
        is_cancel,
        is_checked,
        staged_at,
        options,
        problem,
        fields,
    }))
}

fn read_options(given: &Value) -> Result<Options> {
    let options = decode_named::<Option<Options>>("option", given, 0)?.unwrap_or_default();
    match options.unknown.keys().next() {
        Some(name) => Err(Error::invalid_argument(name, "is not an option of `enqueue`").into()),
        None => Ok(options),
    }
}

impl Record {
    pub(super) fn key(&self) -> Option<&Rc<str>> {
        self.options.key.as_ref()
    }

    /// The queues whose messages it may wait for.
    pub(super) fn awaited_queues(&self) -> impl Iterator<Item = &Rc<str>> {
        self.options.after.iter().map(|awaited| &awaited.queue)
    }

    pub(super) fn without_body(self) -> Self {
        Self { fields: Value::undefined(), ..self }
    }

    /// The record for the engine, whose clock is `skew` ahead of the staging clock. An error keeps it staged.
    pub(super) fn for_engine(&self, step: Step, catalog: &Catalog, skew: f64) -> Result<Staged> {
        let mut problem = self.problem.clone();
        let mut body = Body::none();
        if matches!(step, Step::Enqueue | Step::Fill) {
            body = self.body()?;
            match catalog.queues.get(&self.queue) {
                Some(queue) if !self.is_checked => match validate(&self.queue, queue.body, &body.value.value()) {
                    Verdict::Fine => {}
                    Verdict::Invalid(text) => problem = Some(ClientError::new(ErrorCode::ValidationFailed, &*text)),
                    Verdict::Unchecked(text) => return Err(self.for_javascript(&text)),
                },
                _ => {}
            }
        }
        let Options { key, replace, ordered, priority, time_to_live, dedupe_id, dedupe_window, .. } =
            self.options.clone();
        let Options { delay, deliver_at, headers, after, .. } = &self.options;
        let usual = EnqueueOptions::default();
        let headers = (!headers.is_empty()).then(|| format::text_object(headers).into());
        let record = StagedRecord {
            key: self.store_key,
            staged_at: self.staged_at.floor() + skew,
            queue: Rc::clone(&self.queue),
            message: OutgoingMessage { message_type: DEFAULT.into(), id: self.id, headers, body },
            options: EnqueueOptions {
                key,
                ordered: ordered.unwrap_or(usual.ordered),
                priority: priority.unwrap_or(usual.priority),
                dedupe_id,
                dedupe_window,
                delay: delay.map(Delay::After).or(deliver_at.map(Delay::At)),
                replace: replace.unwrap_or_default(),
                time_to_live,
                after: after.iter().cloned().map(|Awaited { queue, key }| Dependency { queue, key }).collect(),
            },
            problem: problem.map(|problem| Thrown::from(&Error::new(problem.code(), problem.to_string()))),
        };
        Ok(Staged { record, step, at: self.staged_at, reason: None })
    }

    fn body(&self) -> Result<Body> {
        if !self.fields.field("packed").is_undefined() {
            return Err(self.for_javascript("Its body is packed or encrypted."));
        }
        // This only measures it.
        let (value, size) = format::serialize(&Opaque::from(&self.fields.field("body")))
            .map_err(|problem| self.for_javascript(&format!("Rust can't read its body: {problem}.")))?;
        Ok(Body { value: value.into(), packing: 0, size })
    }

    fn for_javascript(&self, cause: &str) -> ClientError {
        let text = format!("A message for the queue {:?} stays staged for a JavaScript relay. {cause}", self.queue);
        ClientError::new(ErrorCode::NotSupported, text)
    }
}
