//! The methods of `RawBroker` that only the inspector calls.

use std::rc::Rc;

use js_sys::Promise;
use wasm_bindgen::prelude::*;

use super::broker::RawBroker;
use super::error::{checked, promise};
use super::{input, output};
use crate::verbs::pending::Action;
use crate::views::inspection::{GroupStates, Inspect};
use crate::web::convert::{read, write};

#[wasm_bindgen]
impl RawBroker {
    /// Resolves to the conversation of each handle, or to null for a text that is no handle.
    pub fn inspect(&self, handles: JsValue) -> Promise {
        checked(|| Ok(self.scope().see(Inspect(read(&handles, "handles")?), write)))
    }

    /// Resolves to the committed state of each group, without taking a lock.
    #[wasm_bindgen(js_name = groupStates)]
    pub fn group_states(&self, groups: JsValue) -> Promise {
        let convert = |states: &Vec<_>| write(&states.iter().cloned().map(output::group_state).collect::<Vec<_>>());
        checked(|| Ok(self.scope().see(GroupStates(read(&groups, "groups")?), convert)))
    }

    /// Cancels the pending messages with the `ids` of `filter`, or with `retry` makes them ready. Resolves to how many.
    #[wasm_bindgen(js_name = changeListed)]
    pub fn change_listed(&self, queue: String, filter: JsValue, retry: bool) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move {
            let ids = input::selection(&filter)?.ids.unwrap_or_default();
            let (filter, state) = input::pending_filter(&filter)?;
            let action = if retry { Action::Retry } else { Action::CancelRunning };
            write(&member.change_listed(&queue, (&filter, state), ids, action).await?)
        })
    }
}
