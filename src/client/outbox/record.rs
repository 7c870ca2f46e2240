//! Writes staged records, and checks the bodies of those that the relay reads.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::{Body, Error, ErrorCode, Result, Value};
use crate::client::platform::format;
use crate::client::remote::validation::validate;
use crate::model::{Catalog, Delay, OutgoingMessage, Thrown};
use crate::outbox::Prepared;
use crate::outbox::record::{self, CANCEL, PLAIN, Record, SEND, WITH_AFTER, cancel_time, staging_time};
use crate::outbox::verb::Step;
use crate::remote::inbound::Verdict;
use crate::verbs::{Enqueue, EnqueueOptions, Send};
use crate::web::convert::Opaque;

pub(super) fn of_enqueue(Enqueue { queue, messages, options, .. }: &Enqueue) -> Result<Value> {
    let format = if options.after.is_empty() { PLAIN } else { WITH_AFTER };
    of_message(format, messages, options, |_| vec![("queue", (**queue).into())])
}

pub(super) fn of_send(send: &Send) -> Result<Value> {
    let options = EnqueueOptions { delay: send.delay, time_to_live: send.time_to_live, ..EnqueueOptions::default() };
    of_message(SEND, &send.messages, &options, |message| {
        let handle = send.to.first().map(|handle| Value::from(&**handle)).unwrap_or_default();
        vec![("action", "send".into()), ("conversation", handle), ("messageType", (*message.message_type).into())]
    })
}

pub(super) fn of_cancel(id: Uuid, queue: &str, key: &str) -> Value {
    let options = Value::object(vec![("key", key.into())]);
    record::write(
        CANCEL,
        id,
        cancel_time(),
        vec![("action", "cancel".into()), ("queue", queue.into()), ("options", options)],
    )
}

fn of_message(
    format: u32,
    messages: &[OutgoingMessage],
    options: &EnqueueOptions,
    destination: impl FnOnce(&OutgoingMessage) -> Vec<(&'static str, Value)>,
) -> Result<Value> {
    let message = messages.first().ok_or_else(|| Error::internal("a staged call has a message"))?;
    let text = |text: &Rc<str>| Value::from(&**text);
    let after =
        options.after.iter().map(|one| Value::object(vec![("queue", text(&one.queue)), ("key", text(&one.key))]));
    // As JavaScript's `enqueue` takes them.
    let given = [
        options.key.as_ref().map(|key| ("key", text(key))),
        options.replace.then(|| ("replace", true.into())),
        (!options.ordered).then(|| ("ordered", false.into())),
        (options.priority != EnqueueOptions::default().priority).then(|| ("priority", options.priority.into())),
        options.delay.map(|delay| match delay {
            Delay::After(delay) => ("delay", delay.into()),
            Delay::At(time) => ("deliverAt", time.into()),
        }),
        options.time_to_live.map(|time| ("timeToLive", time.into())),
        options.dedupe_id.as_ref().map(|id| ("dedupeId", text(id))),
        options.dedupe_window.map(|window| ("dedupeWindow", window.into())),
        message.headers.as_ref().map(|headers| ("headers", headers.value())),
        (!options.after.is_empty()).then(|| ("after", Value::list(after.collect()))),
    ];
    let mut fields = destination(message);
    fields.extend([
        ("body", message.body.value.value()),
        ("options", Value::object(given.into_iter().flatten().collect())),
    ]);
    Ok(record::write(format, message.id, staging_time(), fields))
}

/// The relay's hook. A body that only JavaScript can check or read stays staged.
pub(super) fn prepare(catalog: &Catalog, record: &Record) -> Prepared {
    let for_javascript = |cause: &str| {
        let text = format!("A message for \"{}\" stays staged for a JavaScript broker. {cause}", record.queue);
        Error::new(ErrorCode::NotSupported, text)
    };
    let value = record.fields.field("body");
    let message_type = record.message_type();
    let rule = match record.step {
        _ if record.is_checked() => None,
        Step::Enqueue => catalog.queues.get(&record.queue).map(|queue| (&record.queue, queue.body)),
        Step::Send => catalog.message_types.get(&message_type).map(|known| (&message_type, known.validation)),
        _ => None,
    };
    let verdict = rule.map_or(Verdict::Fine, |(owner, validation)| validate(owner, validation, &value));
    // This only measures it.
    let body = match (format::serialize(&Opaque::from(&value)), &verdict) {
        _ if !record.fields.field("packed").is_undefined() => Err(for_javascript("Its body is packed or encrypted.")),
        (_, Verdict::Unchecked(text)) => Err(for_javascript(text)),
        (Err(problem), _) => Err(for_javascript(&format!("Rust can't read its body: {problem}."))),
        (Ok((value, size)), _) => Ok(Body { value: value.into(), packing: 0, size }),
    };
    let Verdict::Invalid(text) = verdict else { return Prepared { body, problem: None } };
    Prepared { body, problem: Some(Thrown::from(&Error::new(ErrorCode::ValidationFailed, &*text))) }
}
