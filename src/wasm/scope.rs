//! Runs a verb or a view for `RawBroker` or `RawTransaction`, and turns its output into a promise.

use std::any::Any;
use std::rc::Rc;

use js_sys::Promise;
use wasm_bindgen::JsValue;
use web_sys::AbortSignal;

use super::broker::position;
use super::error::promise;
use super::outgoing::Storing;
use super::{output, signal};
use crate::base::Result;
use crate::runtime::call::Execute;
use crate::runtime::transaction::Transaction;
use crate::runtime::view::{Extent, Page, Query, Seen, View};
use crate::verbs::send::StoredIds;
use crate::web::registry::Member;
use crate::work::{Verb, typed};

type Convert<T> = Box<dyn FnOnce(T) -> Result<JsValue>>;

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

    /// Resolves to what `convert` makes of the output.
    pub(super) fn see<V: View + 'static>(self, view: V, convert: fn(&V::Output) -> Result<JsValue>) -> Promise {
        self.query(Box::new(view), JsValue::NULL, true, Box::new(move |seen| convert(&typed(seen.output)?)))
    }

    /// [`Self::see`] for all of a list, or for the page after `token`.
    pub(super) fn list<T: Any>(
        self,
        view: impl View<Output = Page<T>> + 'static,
        token: JsValue,
        all: bool,
        convert: fn(&Page<T>) -> Result<JsValue>,
    ) -> Promise {
        self.query(Box::new(view), token, all, Box::new(move |seen| convert(&seen.page()?)))
    }

    fn query(self, view: Box<dyn View>, token: JsValue, all: bool, convert: Convert<Seen>) -> Promise {
        promise(async move { convert(self.read(view, &token, all).await?) })
    }

    pub(super) async fn read(&self, view: Box<dyn View>, token: &JsValue, all: bool) -> Result<Seen> {
        let scope: &dyn Query = match self {
            Self::Broker(member) => &***member,
            Self::Transaction(transaction) => &**transaction,
        };
        scope.query(view, position(token)?.as_deref(), if all { Extent::All } else { Extent::Page }).await
    }

    fn execute(self, verb: Rc<dyn Verb>, signal: Option<AbortSignal>, convert: Convert<Box<dyn Any>>) -> Promise {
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
