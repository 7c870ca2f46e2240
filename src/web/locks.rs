//! The [`Locks`] port on Web Locks, which all contexts of an origin share.
//!
//! A request that the browser refuses twice, or does not answer for 10 s, yields [`NoLock`]. The caller then holds the
//! group by a lease instead.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{Either, LocalBoxFuture, select};
use js_sys::{Function, Object, Promise, Reflect};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::AbortController;

use crate::base::browser::{sleep, spawn};
use crate::base::{CollectVec, Map, Value};
use crate::context::locks::{Guard, Locks, NoLock};

/// How many seconds the browser may take to answer a request that does not queue.
const ANSWER_TIMEOUT: u32 = 10;
/// How often a queued request checks that the browser has not lost it.
const RECHECK_INTERVAL: Duration = Duration::from_secs(45);

#[wasm_bindgen]
extern "C" {
    /// A `LockManager`.
    #[derive(Clone, Debug)]
    type LockManager;

    #[wasm_bindgen(method, catch)]
    fn request(this: &LockManager, name: &str, options: &Object, callback: &JsValue) -> Result<Promise, JsValue>;

    #[wasm_bindgen(method, catch)]
    fn query(this: &LockManager) -> Result<Promise, JsValue>;
}

/// The Web Locks of one database. The browser releases the locks of a tab that dies.
#[derive(Clone)]
pub(crate) struct WebLocks {
    manager: LockManager,
    prefix: Rc<str>,
    releasing: Releasing,
    on_lost: OnLost,
}

/// Called with the name of a lock that was stolen from this context.
type OnLost = Rc<RefCell<Option<Rc<dyn Fn(&str)>>>>;

/// Locks that this context has released but the browser still counts as held, each with the calls that wait to retake it.
type Releasing = Rc<RefCell<Map<Rc<str>, Vec<oneshot::Sender<()>>>>>;

/// A Web Lock is held as long as a promise is pending.
struct Held {
    settle: Function,
    name: Rc<str>,
    releasing: Releasing,
    /// Set when the browser no longer counts the lock as held, as after a steal.
    is_over: Rc<Cell<bool>>,
}

impl Drop for Held {
    fn drop(&mut self) {
        if !self.is_over.get() {
            self.releasing.borrow_mut().insert(Rc::clone(&self.name), Vec::new());
        }
        // A promise's resolve function does not throw.
        let _ = self.settle.call0(&JsValue::UNDEFINED);
    }
}

/// Withdraws a queued request when dropped.
struct Waiting(Option<AbortController>);

impl Drop for Waiting {
    fn drop(&mut self) {
        if let Some(controller) = &self.0 {
            controller.abort();
        }
    }
}

impl WebLocks {
    /// `None` where Web Locks are unavailable, as on plain http.
    pub(crate) fn new(database: &str) -> Option<Self> {
        let navigator = Reflect::get(&js_sys::global(), &"navigator".into()).ok()?;
        let manager = Reflect::get(&navigator, &"locks".into()).ok()?;
        let prefix = format!("pocket-broker:{database}:").into();
        let (releasing, on_lost) = (Releasing::default(), OnLost::default());
        manager.is_object().then(|| Self { manager: manager.unchecked_into(), prefix, releasing, on_lost })
    }

    /// Requests a lock with one option set. Yields `None` if it is held elsewhere; the channel is cancelled if the
    /// browser refuses.
    fn request(&self, name: &str, option: &str, value: &JsValue) -> oneshot::Receiver<Option<Guard>> {
        let (sender, receiver) = oneshot::channel();
        // Shared, because a browser may refuse without calling the callback.
        let sender = Rc::new(Cell::new(Some(sender)));
        let answer = Rc::clone(&sender);
        let name: Rc<str> = name.into();
        let (held_name, releasing) = (Rc::clone(&name), Rc::clone(&self.releasing));
        let is_over = Rc::new(Cell::new(false));
        let held_is_over = Rc::clone(&is_over);
        let was_granted = Rc::new(Cell::new(false));
        let is_granted = Rc::clone(&was_granted);
        let granted = move |lock: JsValue| {
            if lock.is_null() {
                let _ = answer.take().map(|answer| answer.send(None));
                return JsValue::UNDEFINED;
            }
            is_granted.set(true);
            let mut held = None;
            let until = Promise::new(&mut |settle, _| {
                held = Some(Held {
                    settle,
                    name: Rc::clone(&held_name),
                    releasing: Rc::clone(&releasing),
                    is_over: Rc::clone(&held_is_over),
                });
            });
            if let Some(held) = held {
                // If the receiver is gone, the guard is dropped here, which releases the lock.
                let guard: Guard = Box::new(held);
                let _ = answer.take().map(|answer| answer.send(Some(guard)));
            }
            until.into()
        };
        let options = Object::new();
        // Setting a field of a plain object can't fail.
        let _ = Reflect::set(&options, &option.into(), value);
        let full = format!("{}{name}", self.prefix);
        let granted = Closure::once(granted);
        if let Ok(request) = self.manager.request(&full, &options, granted.as_ref()) {
            let (releasing, on_lost) = (Rc::clone(&self.releasing), Rc::clone(&self.on_lost));
            spawn(async move {
                // A withdrawn request rejects, as intended. A granted one resolves on release, and rejects if stolen.
                let outcome = JsFuture::from(request).await;
                if outcome.is_err() {
                    // A grant may race with the rejection, so the callback is left to the garbage collector.
                    drop(granted.into_js_value());
                }
                drop(sender.take());
                is_over.set(true);
                let waiting = releasing.borrow_mut().remove(&*name);
                for waiter in waiting.into_iter().flatten() {
                    _ = waiter.send(());
                }
                let on_lost = on_lost.borrow().clone();
                if let Some(on_lost) = on_lost.filter(|_| outcome.is_err() && was_granted.get()) {
                    on_lost(&name);
                }
            });
        } else {
            drop(sender.take());
        }
        receiver
    }

    /// Resolves when a lock that is being released is free; `None`: it is not being released.
    fn released(&self, name: &str) -> Option<oneshot::Receiver<()>> {
        self.releasing.borrow_mut().get_mut(name).map(|waiting| {
            let (sender, receiver) = oneshot::channel();
            waiting.push(sender);
            receiver
        })
    }
}

/// The held locks in a `query` snapshot that have the prefix: each name without it, and the holder's client id.
fn names(snapshot: &JsValue, prefix: &str) -> Vec<(String, String)> {
    let held = Value(snapshot.clone()).field("held").items();
    let own = |lock: &Value| {
        let name = lock.field("name").text()?.strip_prefix(prefix)?.to_owned();
        Some((name, lock.field("clientId").text().unwrap_or_default()))
    };
    held.iter().filter_map(own).collect_vec()
}

/// The browser's answer, or `otherwise` if none comes in time.
fn in_time<T: 'static>(answer: LocalBoxFuture<'static, T>, otherwise: T) -> LocalBoxFuture<'static, T> {
    let late = async {
        // In steps: after a suspension, one long timer could fire before the answer arrives.
        for _ in 0..ANSWER_TIMEOUT / 2 {
            sleep(Duration::from_secs(2)).await;
        }
        otherwise
    };
    select(answer, late.boxed_local()).map(|first| first.factor_first().0).boxed_local()
}

fn no_lock() -> Option<Guard> {
    Some(Box::new(NoLock))
}

impl Locks for WebLocks {
    fn try_lock(&self, name: &str) -> LocalBoxFuture<'static, Option<Guard>> {
        let (locks, name) = (self.clone(), name.to_owned());
        let answer = async move {
            // A lock that this context has just released would still look held.
            while let Some(released) = locks.released(&name) {
                let _ = released.await;
            }
            // Try twice before falling back, because a lease does not exclude a context whose locks work.
            for _ in 0..2 {
                if let Ok(guard) = locks.request(&name, "ifAvailable", &JsValue::TRUE).await {
                    return guard;
                }
            }
            no_lock()
        };
        in_time(answer.boxed_local(), no_lock())
    }

    fn lock(&self, name: &str) -> LocalBoxFuture<'static, Guard> {
        let (locks, name) = (self.clone(), name.to_owned());
        let controller = AbortController::new().ok();
        let signal = controller.as_ref().map_or(JsValue::UNDEFINED, |controller| controller.signal().into());
        let mut granted = self.request(&name, "signal", &signal).map(|guard| guard.ok().flatten()).fuse();
        let waiting = Waiting(controller);
        async move {
            let _waiting = waiting;
            loop {
                if let Either::Left((Some(guard), _)) = select(&mut granted, pin!(sleep(RECHECK_INTERVAL))).await {
                    return guard;
                }
                // The request was refused, or may be lost.
                if let Some(guard) = locks.try_lock(&name).await {
                    return guard;
                }
            }
        }
        .boxed_local()
    }

    fn steal(&self, name: &str) -> LocalBoxFuture<'static, Option<Guard>> {
        in_time(self.request(name, "steal", &JsValue::TRUE).map(|guard| guard.ok().flatten()).boxed_local(), None)
    }

    fn on_lost(&self, lost: Rc<dyn Fn(&str)>) {
        self.on_lost.replace(Some(lost));
    }

    fn held(&self) -> LocalBoxFuture<'static, Vec<(String, String)>> {
        let (snapshot, prefix) = (self.manager.query(), self.prefix.clone());
        // If the query fails, no lock is reported as held.
        let held = async move {
            match snapshot {
                Ok(snapshot) => {
                    JsFuture::from(snapshot).await.map_or_else(|_| Vec::new(), |held| names(&held, &prefix))
                }
                Err(_) => Vec::new(),
            }
        };
        in_time(held.boxed_local(), Vec::new())
    }
}
