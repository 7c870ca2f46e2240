//! Keeps a page in the back/forward cache from blocking a database.
//!
//! A page that is cached while it creates or upgrades a database never finishes that, and every later request to open
//! or delete the database waits. So an upgrade is aborted at `pagehide`, and made again if the page returns.
//!
//! Chromium also begins upgrades for pages that are already cached, and an open request can't be withdrawn. But it evicts
//! a cached page if a message arrives on one of its channels. So while a request is pending, its context keeps a channel
//! open and posts to it. It does so in rounds, because the page ahead of it may be cached later.
//!
//! A dedicated worker is cached with its page, and its channels evict nothing. So it also holds a Web Lock. Firefox then
//! does not cache the page, and Chromium evicts it when another context asks for the lock, which all do from their
//! second round on. `pkg/src/shared/opening.ts` does the same for the package's other databases.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};
use idb::request::OpenDatabaseRequest;
use idb::{Request, Transaction};
use js_sys::{Function, Object, Promise};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::BroadcastChannel;

use super::sys::is_dedicated_worker;
use crate::base::Notifier;
use crate::base::browser::{Listener, close, is_persisted, sleep, spawn};

/// Of the channel and of the lock.
const NAME: &str = "pocket-broker:opening";
const ROUND: Duration = Duration::from_secs(1);
/// A request that is never answered must not keep a timer and a lock for ever.
const MOST_ROUNDS: u32 = 30;

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(catch, js_namespace = ["navigator", "locks"], js_name = request)]
    fn request_lock(name: &str, options: &Object, callback: &JsValue) -> Result<Promise, JsValue>;
}

/// [`evict_until`] for a request to open. Returns whether the cache has interrupted it, so that it must be made again.
pub(super) async fn is_interrupted(request: &Rc<OpenDatabaseRequest>, settled: impl Future + Unpin) -> bool {
    let opening = Rc::new(Opening::default());
    let _on_hide = Listener::new(js_sys::global().into(), "pagehide", {
        let opening = Rc::clone(&opening);
        let request = Rc::clone(request);
        move |event| {
            if is_persisted(&event) {
                opening.enter_cache(&request);
            }
        }
    });
    let _on_show = Listener::new(js_sys::global().into(), "pageshow", {
        let opening = Rc::clone(&opening);
        move |_| {
            if opening.is_abandoned.get() {
                opening.returned.notify();
            }
        }
    });
    evict_until(select(settled, opening.returned.listen())).await;
    // WebKit fails a request whose upgrade would begin in the cache.
    opening.is_abandoned.get() || (opening.was_cached.get() && matches!(request.error(), Ok(Some(_))))
}

#[derive(Default)]
struct Opening {
    was_cached: Cell<bool>,
    is_abandoned: Cell<bool>,
    /// Ends the wait for an abandoned request, which WebKit may never answer.
    returned: Notifier,
}

impl Opening {
    fn enter_cache(&self, request: &OpenDatabaseRequest) {
        self.was_cached.set(true);
        let Ok(database) = request.database() else { return };
        self.is_abandoned.set(true);
        // It throws if the upgrade is committing. WebKit then waits for the page until the connection closes.
        let _ = request.transaction().map(Transaction::abort);
        close(&database.into());
    }
}

/// Awaits `settled`, and runs the rounds meanwhile.
pub(super) async fn evict_until(mut settled: impl Future + Unpin) {
    // The channel or the lock may be missing or refused, and the request works without them.
    let channel = BroadcastChannel::new(NAME).ok();
    let mut is_settled = false;
    for round in 0..MOST_ROUNDS {
        if let Some(channel) = &channel {
            let _ = channel.post_message(&JsValue::NULL);
        }
        let _lock = (round > 0 || is_dedicated_worker()).then(Lock::request);
        if let Either::Left(_) = select(&mut settled, pin!(sleep(ROUND))).await {
            is_settled = true;
            break;
        }
    }
    if let Some(channel) = &channel {
        close(channel);
    }
    if !is_settled {
        settled.await;
    }
}

/// Dropping it releases the lock, now or as soon as it is granted.
struct Lock(Option<Function>);

impl Lock {
    fn request() -> Self {
        let mut release = None;
        let released = Promise::new(&mut |resolve, _| release = Some(resolve));
        let hold = Closure::once_into_js(move |_: JsValue| JsValue::from(released));
        if let Ok(request) = request_lock(NAME, &Object::new(), &hold) {
            // Awaited only so that a refusal is not logged as unhandled.
            spawn(async move { drop(JsFuture::from(request).await) });
        }
        Self(release)
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if let Some(release) = &self.0 {
            // A promise's resolve function does not throw.
            let _ = release.call0(&JsValue::UNDEFINED);
        }
    }
}
