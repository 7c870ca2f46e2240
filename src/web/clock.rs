//! The wall clock, or the application's clock.

use js_sys::{Date, Function};
use wasm_bindgen::JsValue;

use crate::base::{Clock, Instant};

/// The latest instant that a JavaScript Date can represent.
const LATEST: f64 = 8.64e15;

/// Calls `now`. Falls back to the wall clock if there is none, or if it throws or returns an invalid time.
#[derive(Debug)]
pub(crate) struct WebClock {
    pub(crate) now: Option<Function>,
}

impl Clock for WebClock {
    fn now(&self) -> Instant {
        let asked = self.now.as_ref().and_then(|now| now.call0(&JsValue::UNDEFINED).ok()).and_then(|now| now.as_f64());
        asked.filter(|now| (0.0..=LATEST).contains(now)).unwrap_or_else(Date::now)
    }
}
