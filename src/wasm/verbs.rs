//! The verbs that [`RawBroker`] and [`RawTransaction`] both export (`RawVerbs` in `pkg/src/wasm/raw.ts`).
//!
//! wasm-bindgen exports only inherent methods, so a macro writes them for each class.

use std::rc::Rc;

use js_sys::{Array, Promise};
use wasm_bindgen::prelude::*;
use web_sys::AbortSignal;

use super::error::{checked, promise};
use super::outgoing::{self, Columns};
use super::scope::Scope;
use super::{RawBroker, RawTransaction, input, output, saga};
use crate::broker::verbs::reschedule;
use crate::runtime::call::begin_dialog;
use crate::verbs::group_state::{GetGroupState, SetGroupState};
use crate::verbs::receive::Receive;
use crate::verbs::{BeginTimer, Destination, End, Move, TimerOptions};
use crate::web::convert::{read_or_default, write};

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
            /// BEGIN DIALOG.
            #[wasm_bindgen(js_name = beginDialog)]
            pub fn begin_dialog(&self, options: JsValue) -> Promise {
                let scope = self.scope();
                let options = read_or_default(&options, "options");
                promise(async move { write(&begin_dialog(scope.get(), options?).await?) })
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

            /// Starts, cancels, retries or abandons the run of a saga. Resolves to whether that has changed anything.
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

            /// MOVE CONVERSATION. With `is_conversation`, `to` is a conversation handle; otherwise it may also name a group.
            #[wasm_bindgen(js_name = moveConversation)]
            pub fn move_conversation(&self, handle: String, to: String, is_conversation: bool) -> Promise {
                let to = if is_conversation { Destination::Conversation(to.into()) } else { Destination::Named(to.into()) };
                self.scope().run(Move { handle: handle.into(), to })
            }

            /// END CONVERSATION.
            #[wasm_bindgen(js_name = endConversation)]
            pub fn end_conversation(&self, handle: String, options: JsValue) -> Promise {
                checked(|| {
                    let options = read_or_default(&options, "options")?;
                    Ok(self.scope().call(End { handle: handle.into(), options }, None, |ended| write(&ended)))
                })
            }

            /// Reads the state of a group.
            #[wasm_bindgen(js_name = getGroupState)]
            pub fn get_group_state(&self, group: String) -> Promise {
                self.scope().call(GetGroupState(group.into()), None, |(state, _)| write(&output::group_state(state)))
            }

            /// Sets the state of a group.
            #[wasm_bindgen(js_name = setGroupState)]
            pub fn set_group_state(&self, group: String, value: JsValue, packing: u32, size: f64) -> Promise {
                self.scope().run(SetGroupState(group.into(), input::body(value, packing, size)))
            }

            /// Cancels a delayed message. Resolves to whether it was still waiting.
            pub fn cancel(&self, id: String) -> Promise {
                let inner = Rc::clone(&self.$inner);
                promise(async move { Ok(inner.cancel(&id).await?.into()) })
            }

            /// Moves a delayed message to another time. Resolves to whether it was still waiting.
            pub fn reschedule(&self, id: String, to: f64) -> Promise {
                let scope = self.scope();
                promise(async move { Ok(reschedule(scope.get(), &id, to).await?.into()) })
            }
        }
    };
}

shared_verbs!(RawBroker, Broker, member, signal);
shared_verbs!(RawTransaction, Transaction, transaction);
