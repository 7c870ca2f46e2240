//! TODO

pub(crate) mod acknowledge;
pub(crate) mod arriving;
pub(crate) mod closed;
pub(crate) mod failing;
pub(crate) mod name;
