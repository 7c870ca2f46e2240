//! The options of `openBroker`, as the package passes them.

use std::rc::Rc;

use js_sys::Array;
use serde::Deserialize;
use wasm_bindgen::JsValue;

use super::delayed_store::GivenStore;
use super::given::method;
use crate::base::{Part, Result};
use crate::custom_store;
use crate::model::Row;
use crate::runtime::ports::CustomStore;
use crate::verbs::redrive::SizeLimit;
use crate::web::clock::WebClock;
use crate::web::convert::{Opaque, read_or_default};
use crate::web::settings::{Given, Identities};
use crate::web::timer::WebTimer;

/// Reads the options that are JavaScript objects. The package passes the same functions for the same clock.
pub(super) fn given(options: &JsValue) -> Result<Given> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Objects {
        store: Option<Opaque>,
        codec: Opaque,
    }
    let Objects { store, codec } = read_or_default(options, "options")?;
    let (now, sleep) = (method(options, "now"), method(options, "sleep"));
    let clock = (now.clone().into(), sleep.clone().into());
    Ok(Given {
        identities: Identities { clock, store: store.clone().unwrap_or_default().0 },
        clock: Rc::new(WebClock { now }),
        timer: Rc::new(WebTimer { clock: sleep }),
        store: store.map(|store| -> CustomStore { (Rc::new(GivenStore(store.0)), custom_store::backend) }),
        codec: codec.into(),
    })
}

/// The package's function `fits(body, packing, size, headers)`.
pub(super) fn size_limit(options: &JsValue) -> SizeLimit {
    let Some(fits) = method(options, "fits") else { return SizeLimit::default() };
    SizeLimit(Some(Rc::new(move |Row { body, headers, .. }| {
        let headers = headers.as_ref().map(Part::value).unwrap_or_default();
        let arguments = Array::of4(&body.value.value().0, &body.packing.into(), &body.size.into(), &headers.0);
        fits.apply(&JsValue::UNDEFINED, &arguments).is_ok_and(|answer| answer.is_truthy())
    })))
}
