//! Pending requests, and the channels that deliver their results.

use std::cell::RefCell;
use std::rc::Rc;

use futures_channel::oneshot;
use idb::Cursor;
use js_sys::Array;
use wasm_bindgen::prelude::*;
use web_sys::{Event, IdbObjectStore, IdbRequest};

use super::error::{from_exception, from_idb, is_loss, may_be_damage, read_failure};
use super::lost::Read;
use super::transaction::Running;
use crate::base::error::Result;

/// What comes of a request.
pub(super) type Answer = oneshot::Receiver<Result<JsValue>>;

/// The unanswered requests of a connection, over all its transactions, and the event handlers that they share.
#[derive(Debug)]
pub(super) struct Requests {
    pending: Rc<RefCell<Vec<Pending>>>,
    on_success: Closure<dyn Fn(Event)>,
    on_error: Closure<dyn Fn(Event)>,
}

#[derive(Debug)]
struct Pending {
    request: IdbRequest,
    transaction: Rc<Running>,
    purpose: Purpose,
    /// Set if it asks for values.
    read: Option<Read>,
}

#[derive(Debug)]
enum Purpose {
    /// The result is wanted.
    Result(oneshot::Sender<Result<JsValue>>),
    /// The values that a cursor passes are wanted, at most so many.
    Walk { answer: oneshot::Sender<Result<JsValue>>, values: Array, left: u32 },
    /// The transaction is to commit after it.
    Commit,
    /// See [`Requests::add_sentinel`].
    Sentinel(IdbObjectStore),
}

impl Requests {
    pub(super) fn new() -> Self {
        let pending = Rc::<RefCell<Vec<Pending>>>::default();
        let on_success = Closure::new({
            let pending = Rc::clone(&pending);
            move |event: Event| {
                let answered = take(&pending, &event);
                if let Some(unfinished) = answered.and_then(|answered| answered.succeed(&pending)) {
                    pending.borrow_mut().push(unfinished);
                }
            }
        });
        let on_error = Closure::new({
            let pending = Rc::clone(&pending);
            move |event: Event| {
                if let Some(failed) = take(&pending, &event) {
                    failed.fail();
                }
            }
        });
        Self { pending, on_success, on_error }
    }

    /// The result of a request.
    pub(super) fn result(&self, request: IdbRequest, transaction: &Rc<Running>) -> Answer {
        let (answer, receiver) = oneshot::channel();
        self.add(request, transaction, Purpose::Result(answer));
        receiver
    }

    /// An array of the values that a cursor passes, at most `limit` of them.
    pub(super) fn walk(&self, request: IdbRequest, transaction: &Rc<Running>, limit: u32) -> Answer {
        let (answer, receiver) = oneshot::channel();
        self.add(request, transaction, Purpose::Walk { answer, values: Array::new(), left: limit });
        receiver
    }

    /// Notes which values the latest request asks for.
    pub(super) fn describe_last(&self, read: Option<Read>) {
        if let Some(last) = self.pending.borrow_mut().last_mut() {
            last.read = read;
        }
    }

    /// Commits once the request has succeeded.
    pub(super) fn commit_after(&self, request: IdbRequest, transaction: &Rc<Running>) {
        self.add(request, transaction, Purpose::Commit);
    }

    /// Aborts the transaction if its work stops before the commit. It must be called before the first write.
    ///
    /// When a tab closes, Firefox ends the running microtask at any point, and then auto-commits the writes made so far.
    /// It still delivers answers. So one request is kept pending until the commit, and its answer checks on the work.
    pub(super) fn add_sentinel(&self, store: IdbObjectStore, transaction: &Rc<Running>) -> Result<()> {
        self.add(sentinel(&store)?, transaction, Purpose::Sentinel(store));
        Ok(())
    }

    /// The last unanswered request of a transaction.
    pub(super) fn last_of(&self, transaction: &Rc<Running>) -> Option<IdbRequest> {
        let pending = self.pending.borrow();
        pending.iter().rfind(|pending| Rc::ptr_eq(&pending.transaction, transaction)).map(|last| last.request.clone())
    }

    /// Forgets the requests of a transaction: their events find no handler.
    pub(super) fn forget(&self, transaction: &Rc<Running>) {
        self.pending.borrow_mut().retain(|pending| {
            let stays = !Rc::ptr_eq(&pending.transaction, transaction);
            if !stays {
                pending.detach();
            }
            stays
        });
    }

    /// Answers the requests of a transaction with its failure.
    pub(super) fn fail(&self, transaction: &Rc<Running>) {
        for pending in self.pending.take() {
            match transaction.failure().filter(|_| Rc::ptr_eq(&pending.transaction, transaction)) {
                Some(error) => {
                    pending.detach();
                    pending.purpose.answer(Err(error));
                }
                None => self.pending.borrow_mut().push(pending),
            }
        }
    }

    /// The connection is lost: no answer will come any more.
    pub(super) fn lose(&self) {
        for pending in self.pending.take() {
            pending.detach();
            pending.lose();
        }
    }

    fn add(&self, request: IdbRequest, transaction: &Rc<Running>, purpose: Purpose) {
        request.set_onsuccess(Some(self.on_success.as_ref().unchecked_ref()));
        request.set_onerror(Some(self.on_error.as_ref().unchecked_ref()));
        self.pending.borrow_mut().push(Pending { request, transaction: Rc::clone(transaction), purpose, read: None });
    }
}

/// A request that reads no value.
fn sentinel(store: &IdbObjectStore) -> Result<IdbRequest> {
    store.get_key(&JsValue::from(-1)).map_err(from_exception)
}

/// Takes out the request that an event is about.
fn take(pending: &RefCell<Vec<Pending>>, event: &Event) -> Option<Pending> {
    let target = event.target()?;
    let mut pending = pending.borrow_mut();
    // Requests are answered in order, so it is nearly always the first.
    let position = pending.iter().position(|pending| **pending.request == *target)?;
    Some(pending.remove(position))
}

impl Pending {
    /// Delivers the result, or returns the request if more is to come. The receiver is gone if its future was dropped.
    fn succeed(self, others: &RefCell<Vec<Self>>) -> Option<Self> {
        let Self { request, transaction, purpose, read } = self;
        if !matches!(purpose, Purpose::Sentinel(_)) {
            transaction.silence.set(0);
        }
        match purpose {
            Purpose::Result(answer) => drop(answer.send(request.result().map_err(from_exception))),
            Purpose::Walk { answer, values, left } => match step(&request, &values, left) {
                Ok(false) => {
                    let purpose = Purpose::Walk { answer, values, left: left.saturating_sub(1) };
                    return Some(Self { request, transaction, purpose, read });
                }
                Ok(true) => drop(answer.send(Ok(values.into()))),
                Err(error) => drop(answer.send(Err(error))),
            },
            Purpose::Commit => transaction.commit(),
            Purpose::Sentinel(_) if transaction.is_committing() => {}
            Purpose::Sentinel(ref store) => {
                // Work that is still running waits for a read.
                let is_waiting = others.borrow().iter().any(|other| Rc::ptr_eq(&other.transaction, &transaction));
                if is_waiting && let Ok(next) = sentinel(store) {
                    next.set_onsuccess(request.onsuccess().as_ref());
                    next.set_onerror(request.onerror().as_ref());
                    return Some(Self { request: next, transaction, purpose, read });
                }
                transaction.abort();
            }
        }
        None
    }

    /// Hands on the error. It is left to abort the transaction too.
    fn fail(self) {
        let error = match self.request.error() {
            Ok(Some(exception)) if !is_loss(&exception) => {
                let may_be_damage = may_be_damage(&exception);
                let error = from_exception(exception.into());
                if read_failure(&error).is_some() {
                    self.transaction.failed_read.replace(self.read);
                } else if may_be_damage {
                    self.transaction.damaged_read.replace(self.read);
                }
                error
            }
            _ => self.transaction.cause_of_abort(),
        };
        self.purpose.answer(Err(error));
    }

    fn lose(self) {
        let error = self.transaction.lost();
        self.purpose.answer(Err(error));
    }

    fn detach(&self) {
        self.request.set_onsuccess(None);
        self.request.set_onerror(None);
    }
}

impl Purpose {
    fn answer(self, result: Result<JsValue>) {
        match self {
            Self::Result(answer) | Self::Walk { answer, .. } => drop(answer.send(result)),
            // The transaction's own events report the failure.
            Self::Commit | Self::Sentinel(_) => {}
        }
    }
}

/// Takes the value under the cursor and moves on. `true`: that was the last.
fn step(request: &IdbRequest, values: &Array, left: u32) -> Result<bool> {
    let cursor = request.result().map_err(from_exception)?;
    if cursor.is_null() {
        return Ok(true);
    }
    let cursor = Cursor::try_from(cursor).map_err(from_idb)?;
    values.push(&cursor.value().map_err(from_idb)?);
    if left > 1 {
        cursor.next(None).map_err(from_idb)?;
    }
    Ok(left <= 1)
}
