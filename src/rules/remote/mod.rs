//! State changes of conversations whose peer is in another broker: reordering, acknowledging, failing and closing. Must
//! not call a transport or parse envelopes; `remote` drives these steps.

pub(crate) mod acknowledge;
pub(crate) mod arriving;
pub(crate) mod closed;
pub(crate) mod failing;
pub(crate) mod name;
pub(crate) mod refused;
