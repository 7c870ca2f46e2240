//! Passes the text of a panic to the package. Without it, a panic is a bare `unreachable` trap.

use std::cell::OnceCell;

use js_sys::Function;
use wasm_bindgen::prelude::*;

thread_local! {
    // A panic hook must be `Send`, so it can't own the function.
    static REPORT: OnceCell<Function> = const { OnceCell::new() };
}

/// Calls `report` with the location and message of a panic, just before the trap.
///
/// The package calls this after loading. It is no start function, so a Rust application keeps its own panic hook.
#[wasm_bindgen(js_name = onPanic)]
pub fn on_panic(report: Function) {
    REPORT.with(|cell| _ = cell.set(report));
    std::panic::set_hook(Box::new(|panic| {
        let text = JsValue::from(panic.to_string());
        REPORT.with(|cell| _ = cell.get().map(|report| report.call1(&JsValue::UNDEFINED, &text)));
    }));
}
