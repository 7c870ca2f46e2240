//! Runs a verb for `RawBroker` or `RawTransaction`, and turns its output into a promise.

use std::any::Any;
use std::rc::Rc;

use js_sys::Promise;
use wasm_bindgen::JsValue;
use web_sys::AbortSignal;

use super::error::promise;
use super::outgoing::Storing;
use super::{output, signal};
use crate::base::Result;
use crate::runtime::call::Execute;
use crate::runtime::transaction::Transaction;
use crate::verbs::send::StoredIds;
use crate::web::registry::Member;
use crate::work::{Verb, typed};

type Convert = Box<dyn FnOnce(Box<dyn Any>) -> Result<JsValue>>;

/// It keeps its broker or transaction alive for a promise.
pub(super) enum Scope {
    Broker(Rc<Member>),
    Transaction(Rc<Transaction>),
}

impl Scope {
    pub(super) fn get(&self) -> &dyn Execute {
        match self {
            Self::Broker(member) => &***member,
            Self::Transaction(transaction) => &**transaction,
        }
    }

    /// Resolves to undefined.
    pub(super) fn run(self, verb: impl Verb) -> Promise {
        self.execute(Rc::new(verb), None, Box::new(undefined))
    }

    /// Resolves to what `convert` makes of the output.
    pub(super) fn call<V: Verb>(
        self,
        verb: V,
        signal: Option<AbortSignal>,
        convert: impl FnOnce(V::Output) -> Result<JsValue> + 'static,
    ) -> Promise {
        self.execute(Rc::new(verb), signal, Box::new(|output| convert(typed(output)?)))
    }

    /// Resolves to the ids under which the messages were stored.
    pub(super) fn store(self, (verb, given): Storing, signal: Option<AbortSignal>) -> Promise {
        self.execute(verb, signal, Box::new(|stored| Ok(typed::<StoredIds>(stored)?.map_or(given, output::ids))))
    }

    fn execute(self, verb: Rc<dyn Verb>, signal: Option<AbortSignal>, convert: Convert) -> Promise {
        promise(async move {
            let core = Rc::clone(self.get().core());
            let cancelled = signal::cancelled(signal, move || core.wake.notify_cancelled());
            convert(self.get().execute(verb, cancelled).await?)
        })
    }
}

fn undefined(_: Box<dyn Any>) -> Result<JsValue> {
    Ok(JsValue::UNDEFINED)
}
