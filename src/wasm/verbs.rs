//! The verbs that [`RawBroker`] and [`RawTransaction`] both export (`RawVerbs` in `pkg/src/wasm/raw.ts`).
//!
//! wasm-bindgen exports only inherent methods, so a macro writes them for each class.

use std::rc::Rc;

use js_sys::{Array, Promise};
use wasm_bindgen::prelude::*;
use web_sys::AbortSignal;

use super::error::{checked, promise};
use super::outgoing::{self, Columns};
use super::{RawBroker, RawTransaction, input, output, saga, signal};
use crate::runtime::call::Call;
use crate::verbs::receive::Span;
use crate::verbs::{BeginTimer, Destination, End, Move, TimerOptions, Verb};
use crate::web::convert::read_or_default;

/// Implements the verbs for `$class`, whose field `$inner` is an `Rc` that dereferences to a broker or a transaction.
/// With `$signal`, `send`, `sendMany` and `enqueue` take a last parameter of that name.
macro_rules! shared_verbs {
    ($class:ident, $inner:ident $(, $signal:ident)?) => {
        impl $class {
            /// Runs a verb. The promise resolves to `done` if the verb has no result of its own.
            pub(super) fn call(&self, call: Call, signal: Option<AbortSignal>, done: JsValue) -> Promise {
                let inner = Rc::clone(&self.$inner);
                promise(async move {
                    let nudged = Rc::clone(&inner);
                    let cancelled = signal::cancelled(signal, move || nudged.nudge());
                    let answer = inner.call(call, cancelled).await?;
                    output::answer(answer, done)
                })
            }

            pub(super) fn verb(&self, verb: Verb) -> Promise {
                self.call(Call::Verb(verb), None, JsValue::UNDEFINED)
            }
        }

        #[wasm_bindgen]
        impl $class {
            /// BEGIN DIALOG.
            #[wasm_bindgen(js_name = beginDialog)]
            pub fn begin_dialog(&self, options: JsValue) -> Promise {
                checked(|| Ok(self.call(Call::Begin(read_or_default(&options, "options")?), None, JsValue::UNDEFINED)))
            }

            /// SEND of one message on one or several conversations.
            #[allow(clippy::too_many_arguments)]
            pub fn send(
                &self,
                handles: Array,
                message_type: String,
                body: JsValue,
                packing: u32,
                size: f64,
                headers: JsValue,
                when: &JsValue,
                $($signal: Option<AbortSignal>,)?
            ) -> Promise {
                let body = input::body(body, packing, size);
                checked(|| {
                    let (send, ids) = outgoing::send(&self.$inner.core, &handles, &message_type, body, headers, when)?;
                    Ok(self.call(Call::Verb(send), None$(.or($signal))?, ids))
                })
            }

            /// SEND of many messages on one conversation.
            #[allow(clippy::too_many_arguments)]
            #[wasm_bindgen(js_name = sendMany)]
            pub fn send_many(
                &self,
                handle: String,
                types: JsValue,
                bodies: Array,
                packings: Option<Vec<u32>>,
                sizes: Vec<f64>,
                headers: Option<Array>,
                when: &JsValue,
                $($signal: Option<AbortSignal>,)?
            ) -> Promise {
                let columns = Columns { types, bodies, packings, sizes, headers };
                checked(|| {
                    let (send, ids) = outgoing::send_many(&self.$inner.core, handle, columns, when)?;
                    Ok(self.call(Call::Verb(send), None$(.or($signal))?, ids))
                })
            }

            /// `enqueue` of one or many messages, with the same headers.
            #[allow(clippy::too_many_arguments)]
            pub fn enqueue(
                &self,
                queue: String,
                bodies: Array,
                packings: Option<Vec<u32>>,
                sizes: Vec<f64>,
                headers: JsValue,
                options: &JsValue,
                $($signal: Option<AbortSignal>,)?
            ) -> Promise {
                let columns = Columns { types: "DEFAULT".into(), bodies, packings, sizes, headers: None };
                checked(|| {
                    let (enqueue, ids) = outgoing::enqueue(&self.$inner.core, queue, columns, headers, options)?;
                    Ok(self.call(Call::Verb(enqueue), None$(.or($signal))?, ids))
                })
            }

            /// Starts, cancels, retries or abandons the run of a saga. Resolves to whether that has changed anything.
            #[wasm_bindgen(js_name = changeRun)]
            pub fn change_run(&self, saga: &str, id: &str, action: JsValue) -> Promise {
                checked(|| Ok(self.verb(saga::change(saga, id, &action)?)))
            }

            /// RECEIVE.
            pub fn receive(&self, queue: String, options: JsValue, signal: Option<AbortSignal>) -> Promise {
                checked(|| {
                    let receive = Verb::Receive(queue.into(), read_or_default(&options, "options")?, Span::Group);
                    Ok(self.call(Call::Verb(receive), signal, JsValue::UNDEFINED))
                })
            }

            /// BEGIN CONVERSATION TIMER. Without `timeout`, cancels the timer.
            #[wasm_bindgen(js_name = beginConversationTimer)]
            pub fn begin_conversation_timer(
                &self,
                handle: &str,
                timeout: Option<f64>,
                name: &str,
                body: JsValue,
                packing: u32,
                size: f64,
            ) -> Promise {
                let options = TimerOptions { name: name.into(), body: input::body(body, packing, size) };
                self.verb(Verb::BeginTimer(BeginTimer::new(&self.$inner.core.host, handle, timeout, options)))
            }

            /// MOVE CONVERSATION. With `is_conversation`, `to` is a conversation handle; otherwise it may also name a group.
            #[wasm_bindgen(js_name = moveConversation)]
            pub fn move_conversation(&self, handle: String, to: String, is_conversation: bool) -> Promise {
                let to = if is_conversation { Destination::Conversation(to.into()) } else { Destination::Named(to.into()) };
                self.verb(Verb::Move(Move { handle: handle.into(), to }))
            }

            /// END CONVERSATION.
            #[wasm_bindgen(js_name = endConversation)]
            pub fn end_conversation(&self, handle: String, options: JsValue) -> Promise {
                checked(|| {
                    let options = read_or_default(&options, "options")?;
                    Ok(self.verb(Verb::End(End { handle: handle.into(), options })))
                })
            }

            /// Reads the state of a group.
            #[wasm_bindgen(js_name = getGroupState)]
            pub fn get_group_state(&self, group: String) -> Promise {
                self.verb(Verb::GetGroupState(group.into()))
            }

            /// Sets the state of a group.
            #[wasm_bindgen(js_name = setGroupState)]
            pub fn set_group_state(&self, group: String, value: JsValue, packing: u32, size: f64) -> Promise {
                self.verb(Verb::SetGroupState(group.into(), input::body(value, packing, size)))
            }

            /// Cancels a delayed message. Resolves to whether it was still waiting.
            pub fn cancel(&self, id: String) -> Promise {
                let inner = Rc::clone(&self.$inner);
                promise(async move { Ok(inner.cancel(&id).await?.into()) })
            }

            /// Moves a delayed message to another time. Resolves to whether it was still waiting.
            pub fn reschedule(&self, id: String, to: f64) -> Promise {
                let inner = Rc::clone(&self.$inner);
                promise(async move { Ok(inner.reschedule(&id, to).await?.into()) })
            }
        }
    };
}

shared_verbs!(RawBroker, member, signal);
shared_verbs!(RawTransaction, transaction);
