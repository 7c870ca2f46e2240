//! The verbs that [`RawBroker`] and [`RawTransaction`] both export (`RawVerbs` in `pkg/src/broker/wasm/raw.ts`).
//!
//! wasm-bindgen exports only inherent methods, so a macro writes them for each class.

use std::rc::Rc;

use js_sys::{Array, Promise};
use wasm_bindgen::prelude::*;
use web_sys::AbortSignal;

use super::error::checked;
use super::outgoing::{self, Columns};
use super::scope::Scope;
use super::{RawBroker, RawTransaction, input, output, saga};
use crate::verbs::group_state::SetGroupState;
use crate::verbs::receive::Receive;
use crate::verbs::{BeginTimer, TimerOptions};
use crate::web::convert::read_or_default;

/// Implements the verbs for `$class`, whose field `$inner` is an `Rc` that dereferences to a broker or a transaction.
/// With `$signal`, `send`, `sendMany` and `enqueue` take a last parameter of that name.
macro_rules! shared_verbs {
    ($class:ident, $variant:ident, $inner:ident $(, $signal:ident)?) => {
        impl $class {
            pub(super) fn scope(&self) -> Scope {
                Scope::$variant(Rc::clone(&self.$inner))
            }
        }

        #[wasm_bindgen]
        impl $class {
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
                    let send = outgoing::send(&self.$inner.core, &handles, &message_type, body, headers, when)?;
                    Ok(self.scope().store(send, None$(.or($signal))?))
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
                    let send = outgoing::send_many(&self.$inner.core, handle, columns, when)?;
                    Ok(self.scope().store(send, None$(.or($signal))?))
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
                    let enqueue = outgoing::enqueue(&self.$inner.core, queue, columns, headers, options)?;
                    Ok(self.scope().store(enqueue, None$(.or($signal))?))
                })
            }

            /// Starts, signals, cancels, retries or abandons the run of a saga. Resolves to whether that has changed anything.
            #[wasm_bindgen(js_name = changeRun)]
            pub fn change_run(&self, saga: &str, id: &str, action: JsValue) -> Promise {
                checked(|| Ok(self.scope().call(saga::change(saga, id, &action)?, None, saga::changed)))
            }

            /// RECEIVE.
            pub fn receive(&self, queue: String, options: JsValue, signal: Option<AbortSignal>) -> Promise {
                checked(|| {
                    let receive = Receive::new(&queue, read_or_default(&options, "options")?);
                    Ok(self.scope().call(receive, signal, output::received))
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
                self.scope().run(BeginTimer::new(&self.$inner.core.host, handle, timeout, options))
            }

            /// Sets the state of a group.
            #[wasm_bindgen(js_name = setGroupState)]
            pub fn set_group_state(&self, group: String, value: JsValue, packing: u32, size: f64) -> Promise {
                self.scope().run(SetGroupState(group.into(), input::body(value, packing, size)))
            }
        }
    };
}

shared_verbs!(RawBroker, Broker, member, signal);
shared_verbs!(RawTransaction, Transaction, transaction);
