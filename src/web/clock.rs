//! The wall clock, or the application's clock.

use js_sys::{Date, Function};
use wasm_bindgen::prelude::*;

use crate::base::{Clock, Instant};

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(catch, js_namespace = performance, js_name = now)]
    fn performance_now() -> Result<f64, JsValue>;
}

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

    /// The application's clock may run at any speed, so real time says nothing about it.
    fn monotonic(&self) -> Option<f64> {
        performance_now().ok().filter(|now| self.now.is_none() && now.is_finite())
    }

    fn utc_offset(&self, at: Instant) -> f64 {
        (Date::new(&at.clamp(-LATEST, LATEST).into()).get_timezone_offset() * -60_000.0).round()
    }
}
