//! Builds SEND and `enqueue` verbs from the package's arguments. Each records the catalog that its bodies were validated by.

use std::rc::Rc;

use js_sys::Array;
use serde::Deserialize;
use uuid::Uuid;
use wasm_bindgen::JsValue;

use super::output;
use crate::base::{Body, CollectVec, Part, Result, Value};
use crate::model::series::Repeat;
use crate::model::{Delay, Dependency, OutgoingMessage};
use crate::runtime::core::Core;
use crate::verbs::{Enqueue, EnqueueOptions, Send};
use crate::web::convert::{read, read_or_default};
use crate::work::Verb;

/// A verb that stores messages, and their ids.
pub(super) type Storing = (Rc<dyn Verb>, JsValue);

/// SEND of one message on several conversations, and the ids of the messages.
pub(super) fn send(
    core: &Core,
    handles: &Array,
    message_type: &str,
    body: Body,
    headers: JsValue,
    when: &JsValue,
) -> Result<Storing> {
    let to: Vec<Rc<str>> = read(handles, "conversations")?;
    let message_type: Rc<str> = message_type.into();
    let headers = (!headers.is_undefined()).then(|| Part::from(Value(headers)));
    let message = || OutgoingMessage {
        message_type: Rc::clone(&message_type),
        id: core.host.ids.uuid(),
        headers: headers.clone(),
        body: body.clone(),
    };
    let messages: Vec<_> = std::iter::repeat_with(message).take(to.len()).collect_vec();
    sending(core, to, messages, when)
}

/// The columns of many messages, all of one length.
pub(super) struct Columns {
    /// One name for all, or one each.
    pub(super) types: JsValue,
    pub(super) bodies: Array,
    /// `None`: all are 0.
    pub(super) packings: Option<Vec<u32>>,
    pub(super) sizes: Vec<f64>,
    /// `None`: no message has headers.
    pub(super) headers: Option<Array>,
}

impl Columns {
    /// The messages, each with the next id of `ids`.
    pub(super) fn messages(self, ids: &mut dyn FnMut() -> Uuid) -> Result<Vec<OutgoingMessage>> {
        let types = match self.types.as_string() {
            Some(name) => vec![Rc::from(name); self.sizes.len()],
            None => read(&self.types, "messageTypes")?,
        };
        let bodies = Rc::new(Value(self.bodies.into()));
        let headers = self.headers.map(|headers| Value(headers.into()));
        let message = |(index, (message_type, size)): (usize, (Rc<str>, f64))| OutgoingMessage {
            message_type,
            id: ids(),
            headers: headers
                .as_ref()
                .map(|headers| headers.item(index))
                .filter(|own| !own.is_undefined())
                .map(Part::from),
            body: Body {
                value: Part::item(&bodies, index),
                packing: self.packings.as_ref().and_then(|packings| packings.get(index)).copied().unwrap_or(0),
                size,
            },
        };
        Ok(types.into_iter().zip(self.sizes).enumerate().map(message).collect_vec())
    }
}

/// SEND of many messages on one conversation, and their ids.
pub(super) fn send_many(core: &Core, handle: String, columns: Columns, when: &JsValue) -> Result<Storing> {
    let messages = columns.messages(&mut || core.host.ids.uuid())?;
    sending(core, vec![handle.into()], messages, when)
}

fn sending(core: &Core, to: Vec<Rc<str>>, messages: Vec<OutgoingMessage>, when: &JsValue) -> Result<Storing> {
    let ids = ids(&messages);
    let when: RawWhen = read_or_default(when, "options")?;
    let send =
        Send { to, messages, delay: when.delay(), time_to_live: when.time_to_live, validated_by: Some(core.catalog()) };
    Ok((Rc::new(send), ids))
}

/// `enqueue` of many messages with the same headers, and their ids.
pub(super) fn enqueue(
    core: &Core,
    queue: String,
    columns: Columns,
    headers: JsValue,
    options: &JsValue,
) -> Result<Storing> {
    let mut messages = columns.messages(&mut || core.host.ids.uuid())?;
    let headers = (!headers.is_undefined()).then(|| Part::from(Value(headers)));
    for message in &mut messages {
        message.headers.clone_from(&headers);
    }
    let ids = ids(&messages);
    // If the context has defined the queue itself, another release's change to the stored validation must not fail the call.
    let is_own = Value(options.clone()).field("hasOwnValidation").boolean() == Some(true);
    let enqueue = Enqueue::new(queue.into(), messages, enqueue_options(options)?);
    Ok((Rc::new(Enqueue { validated_by: (!is_own).then(|| core.catalog()), ..enqueue }), ids))
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawEnqueue {
    key: Option<Rc<str>>,
    ordered: Option<bool>,
    priority: Option<f64>,
    dedupe_id: Option<Rc<str>>,
    dedupe_window: Option<f64>,
    replace: Option<bool>,
    after: Option<Vec<Dependency>>,
    repeat: Option<Repeat>,
}

fn enqueue_options(given: &JsValue) -> Result<EnqueueOptions> {
    let raw: RawEnqueue = read_or_default(given, "options")?;
    let when: RawWhen = read_or_default(given, "options")?;
    let usual = EnqueueOptions::default();
    Ok(EnqueueOptions {
        key: raw.key,
        ordered: raw.ordered.unwrap_or(usual.ordered),
        priority: raw.priority.unwrap_or(usual.priority),
        dedupe_id: raw.dedupe_id,
        dedupe_window: raw.dedupe_window,
        delay: when.delay(),
        replace: raw.replace.unwrap_or_default(),
        time_to_live: when.time_to_live,
        after: raw.after.unwrap_or_default(),
        repeat: raw.repeat,
    })
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawWhen {
    delay: Option<f64>,
    deliver_at: Option<f64>,
    time_to_live: Option<f64>,
}

impl RawWhen {
    /// `None` means now.
    fn delay(&self) -> Option<Delay> {
        self.delay.map(Delay::After).or(self.deliver_at.map(Delay::At))
    }
}

fn ids(messages: &[OutgoingMessage]) -> JsValue {
    output::ids(messages.iter().map(|message| message.id))
}
