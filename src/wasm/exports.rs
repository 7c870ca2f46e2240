//! The table of the calls whose arguments and results cross the boundary through serde. `tests/boundary.rs` writes their
//! signatures to the package's `generated.ts`. Calls with a body, a signal or a page have a method of their own.

use std::rc::Rc;

use js_sys::Promise;
use wasm_bindgen::prelude::*;

use super::error::{checked, promise};
use super::output::{RawGroupState, group_state};
use super::{RawBroker, RawTransaction};
use crate::base::CollectVec;
use crate::broker::Broker;
use crate::broker::delayed::reschedule;
use crate::model::QueueOptions;
use crate::model::record::float;
use crate::remote::broker::Transmitted;
use crate::rules::archive::PurgeArchive;
use crate::runtime::call::{Execute, begin_dialog};
use crate::runtime::transaction::Transaction;
use crate::runtime::view::Query;
use crate::saga::limit_step;
use crate::verbs::alter::AlterQueue;
use crate::verbs::drop::{DropQueue, DropService};
use crate::verbs::end_conversation::EndResult;
use crate::verbs::group_state::GetGroupState;
use crate::verbs::unrouted::WhyUnrouted;
use crate::verbs::{BeginDialog, ConversationInfo, Destination, End, EndOptions, Move};
use crate::views::delayed::{CountDelayed, NextDelayed, NextDue};
use crate::views::endpoints::{Endpoint, Info};
use crate::views::inspection::{GroupStates, Inspect, InspectedConversation};
use crate::views::outcomes::EndedSince;
use crate::views::previews;
use crate::views::queues::{QueueInfo, Queues};
use crate::web::convert::{read_or_default, write};

/// Makes each function a method that returns a promise. `$this` is the class's field `$field`. A function's body gives a
/// `Result`, and an argument that is undefined has its default.
macro_rules! exports {
    ($($class:ident.$field:ident: $inner:ident),+ as $this:ident => $functions:tt) => {
        $(exports!(@impl $class, $field, $inner, $this, $functions);)+
    };
    (@impl $class:ident, $field:ident, $inner:ident, $this:ident, {
        $($(#[$doc:meta])* fn $name:ident($($argument:ident: $type:ty),*) $(-> $output:ty)? $body:block)*
    }) => {
        #[wasm_bindgen]
        #[allow(non_snake_case, missing_docs, reason = "the names are JavaScript's, and each verb has its own docs")]
        impl $class {
            $($(#[$doc])* pub fn $name(&self, $($argument: &JsValue),*) -> Promise {
                let owner = Rc::clone(&self.$field);
                checked(|| {
                    $(let $argument: $type = read_or_default($argument, stringify!($argument))?;)*
                    Ok(promise(async move {
                        let $this: &$inner = &owner;
                        exports!(@write $body $(, $output)?)
                    }))
                })
            })*
        }
    };
    (@write $body:block) => { $body.map(|_| JsValue::UNDEFINED) };
    (@write $body:block, $output:ty) => { { let output: $output = $body?; write(&output) } };
}

exports!(RawBroker.member: Broker, RawTransaction.transaction: Transaction as scope => {
    fn beginDialog(options: BeginDialog) -> ConversationInfo { begin_dialog(scope, options).await }
    fn endConversation(handle: Rc<str>, options: EndOptions) -> EndResult { scope.call(End { handle, options }).await }
    /// Without `is_conversation`, `to` may also name a group.
    fn moveConversation(handle: Rc<str>, to: Rc<str>, is_conversation: bool) {
        let to = if is_conversation { Destination::Conversation(to) } else { Destination::Named(to) };
        scope.call(Move { handle, to }).await
    }
    fn getGroupState(group: Rc<str>) -> RawGroupState {
        scope.call(GetGroupState(group)).await.map(|(state, _)| group_state(state))
    }
    fn reschedule(id: Rc<str>, to: f64) -> bool { reschedule(scope, &id, to).await }
    fn queues() -> Vec<QueueInfo> { scope.see(Queues).await }
    fn info(handle: Rc<str>) -> Option<Endpoint> { scope.see(Info(handle)).await }
    /// A custom store's count plus our own can exceed 2^53.
    fn countDelayed() -> f64 { scope.see(CountDelayed).await.map(float) }
    fn nextDelayed() -> Option<f64> { scope.see(NextDelayed).await }
});

exports!(RawBroker.member: Broker as broker => {
    fn alterQueue(name: Rc<str>, options: QueueOptions) { broker.call(AlterQueue(name, options)).await }
    fn dropQueue(name: Rc<str>) { broker.call(DropQueue(name)).await }
    fn dropService(name: Rc<str>) { broker.call(DropService(name)).await }
    fn purgeArchive(before: f64) -> u64 { broker.call(PurgeArchive { before }).await }
    fn cancel(id: Rc<str>) -> bool { broker.cancel(&id).await }
    fn poll() -> u64 { broker.poll().await }
    fn nextDue() -> Option<f64> { broker.see(NextDue).await }
    fn notPending(queue: Rc<str>, ids: Vec<Rc<str>>) -> Vec<Rc<str>> { broker.not_pending(&queue, ids).await }
    fn endedSince(queue: Rc<str>, stamp: Option<u64>) -> (Vec<Rc<str>>, u64) { broker.see(EndedSince(queue, stamp)).await }
    fn inspect(handles: Vec<Rc<str>>) -> Vec<Option<InspectedConversation>> { broker.see(Inspect(handles)).await }
    fn groupStates(groups: Vec<Rc<str>>) -> Vec<RawGroupState> {
        broker.see(GroupStates(groups)).await.map(|states| states.into_iter().map(group_state).collect_vec())
    }
    fn pauseDestination(queue: Rc<str>, to: Rc<str>, until: f64) { broker.pause_destination(&queue, &to, until).await }
    fn whyUnrouted(handle: Rc<str>) -> Option<Rc<str>> { broker.call(WhyUnrouted(handle)).await }
    fn transmit() -> Transmitted { broker.transmit().await }
    fn isTransmittable() -> bool { broker.is_transmittable().await }
    fn offerAgain(route: u64) { broker.offer_again(route).await }
});

exports!(RawTransaction.transaction: Transaction as transaction => {
    fn cancel(id: Rc<str>) -> bool { previews::cancel_delayed(transaction, &id).await }
    fn checkReceived() { transaction.check_received().await }
    fn setWaiting(is_waiting: bool) { transaction.set_waiting(is_waiting).await }
    fn hold(group: Rc<str>) { transaction.hold(group).await }
    fn limitStep(timeout: Option<f64>) { limit_step(transaction, timeout).await }
    fn commit() { transaction.commit().await }
});
