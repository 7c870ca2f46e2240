//! Sleeping on the browser's timers or on the application's clock.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use js_sys::{Function, Promise};
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;
use web_sys::AbortController;

use super::abort::AbortOnDrop;
use crate::base::Timer;
use crate::base::browser::sleep;

/// Sleeps on the application's clock. Falls back to the browser's timers if that throws, rejects or returns no promise.
async fn sleep_by(clock: Function, ms: f64, duration: Duration, is_limit: bool) {
    let Ok(controller) = AbortController::new() else { return sleep(duration).await };
    let signal = controller.signal();
    let wait = AbortOnDrop(Some(controller));
    let called = clock.call3(&JsValue::UNDEFINED, &ms.into(), &signal, &is_limit.into());
    let slept = match called.and_then(JsCast::dyn_into::<Promise>) {
        Ok(sleeping) => JsFuture::from(sleeping).await.is_ok(),
        Err(_) => false,
    };
    wait.disarm();
    if !slept {
        sleep(duration).await;
    }
}

/// Sleeps by calling `clock(ms, signal, isLimit)`, which returns a promise, or on the browser's timers if there is no clock.
#[derive(Debug)]
pub(crate) struct WebTimer {
    pub(crate) clock: Option<Function>,
}

impl Timer for WebTimer {
    fn sleep(&self, ms: f64) -> LocalBoxFuture<'static, ()> {
        self.wait(ms, false)
    }

    fn limit(&self, ms: f64) -> LocalBoxFuture<'static, ()> {
        self.wait(ms, true)
    }
}

impl WebTimer {
    fn wait(&self, ms: f64, is_limit: bool) -> LocalBoxFuture<'static, ()> {
        let ms = ms.max(0.0);
        match (Duration::try_from_secs_f64(ms / 1_000.0), self.clock.clone()) {
            (Ok(duration), Some(clock)) => sleep_by(clock, ms, duration, is_limit).boxed_local(),
            (Ok(duration), None) => sleep(duration).boxed_local(),
            // Infinite, or too long to represent.
            (Err(_), _) => std::future::pending().boxed_local(),
        }
    }
}
