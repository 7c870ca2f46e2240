//! Closing a connection or a channel. web-sys would let an exception unwind through Rust, past whoever waits for the close.

use wasm_bindgen::prelude::*;

#[wasm_bindgen]
extern "C" {
    type Closable;

    #[wasm_bindgen(method, catch)]
    fn close(this: &Closable) -> Result<(), JsValue>;
}

pub(crate) fn close(closable: &JsValue) {
    // What refuses to close is left to the garbage collector.
    let _ = closable.unchecked_ref::<Closable>().close();
}
