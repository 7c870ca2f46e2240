//! Reads definitions that the package has already checked (`RawDefinitions` in `pkg/src/wasm/raw.ts`).

use wasm_bindgen::JsValue;

use super::input::{field, flag, number, text};
use crate::base::Value;
use crate::model::definitions::{Definitions, PriorityRule, QueueOptions, SentBy, ServiceOptions, Status, Validation};

pub(super) fn all(given: &JsValue) -> Definitions {
    Definitions {
        message_types: named(&field(given, "messageTypes"), |letter| validation(letter).unwrap_or_default()),
        contracts: named(&field(given, "contracts"), |entries| named(entries, sent_by)),
        queues: named(&field(given, "queues"), |options| queue(&options.0)),
        services: named(&field(given, "services"), service),
        priorities: named(&field(given, "priorities"), |rule| priority(&rule.0)),
    }
}

/// Reads a list of `[name, value]`.
fn named<T>(list: &Value, read: fn(&Value) -> T) -> Vec<(String, T)> {
    list.items().iter().map(|pair| (pair.item(0).text().unwrap_or_default(), read(&pair.item(1)))).collect()
}

fn validation(letter: &Value) -> Option<Validation> {
    Validation::from_letter(&letter.text()?)
}

fn sent_by(name: &Value) -> SentBy {
    name.text().and_then(|name| SentBy::from_name(&name)).unwrap_or(SentBy::Any)
}

pub(super) fn queue(options: &JsValue) -> QueueOptions {
    let status = |name| text(options, name).map(|word| if &*word == "on" { Status::On } else { Status::Off });
    QueueOptions {
        status: status("status"),
        retention: flag(options, "retention"),
        max_rows: number(options, "maxRows"),
        max_age: number(options, "maxAge"),
        poison_message_handling: flag(options, "poisonMessageHandling"),
        archive: flag(options, "archive"),
        activation: status("activation"),
        body: validation(&field(options, "body")),
    }
}

fn service(options: &Value) -> ServiceOptions {
    ServiceOptions {
        queue: options.field("queue").text(),
        contracts: options.field("contracts").items().iter().filter_map(Value::text).collect(),
    }
}

fn priority(rule: &JsValue) -> PriorityRule {
    PriorityRule {
        contract: text(rule, "contract"),
        local_service: text(rule, "localService"),
        remote_service: text(rule, "remoteService"),
        level: number(rule, "level").unwrap_or(f64::NAN),
    }
}
