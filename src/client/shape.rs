//! The kinds of JavaScript value that a body is made of. Each platform converts them from and to its `Value`.

use std::rc::Rc;

use crate::base::Value;

/// The outermost level of a value.
pub(super) enum Shape {
    Undefined,
    Null,
    Bool(bool),
    Number(f64),
    /// In decimal.
    BigInt(Rc<str>),
    Text(Rc<str>),
    Bytes(Vec<u8>),
    List(Vec<Value>),
    Object(Vec<(Rc<str>, Value)>),
    Map(Vec<(Value, Value)>),
    /// What an error calls anything else, such as "Blob". It does not convert back.
    Other(String),
}
