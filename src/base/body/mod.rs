//! Structured-clone values and message bodies.
//!
//! Bodies and the broker's own records are made of [`Value`]s. The rules pass a body on without inspecting it. In a
//! browser a value is a `JsValue`, cloned once at the call and untouched afterwards. Natively it is a tree of the same
//! shape, so that the rules can be tested without a browser. Code outside this module must not depend on which.

#[cfg(target_arch = "wasm32")]
#[path = "js.rs"]
mod value;
#[cfg(not(target_arch = "wasm32"))]
#[path = "native.rs"]
mod value;

pub use value::Value;

use std::rc::{Rc, Weak};

use crate::base::key::Key;

/// A value, or a reference to an item of a list. Adjacent items can be copied to a new list in one JavaScript call.
#[derive(Clone, Debug)]
pub struct Part(Inner);

/// The most slices that `Part::list` concatenates. With more, it copies item by item.
const STRETCHES: usize = 8;

#[derive(Clone, Debug)]
enum Inner {
    Own(Value),
    Item(Rc<Value>, usize),
    Stored(Value, Weak<Key>),
}

impl Part {
    /// The item of `list` at `index`.
    pub fn item(list: &Rc<Value>, index: usize) -> Self {
        Self(Inner::Item(Rc::clone(list), index))
    }

    /// A large body with the key of its row. The key is weak, because the body may outlive the row, as in an envelope.
    pub(crate) fn stored(value: Value, row: Weak<Key>) -> Self {
        Self(Inner::Stored(value, row))
    }

    /// The row that it was read from, while that read is current.
    pub(crate) fn source(&self) -> Option<Key> {
        if let Inner::Stored(_, row) = &self.0 { row.upgrade().as_deref().cloned() } else { None }
    }

    /// The value.
    pub fn value(&self) -> Value {
        match &self.0 {
            Inner::Own(value) | Inner::Stored(value, _) => value.clone(),
            Inner::Item(list, index) => list.item(*index),
        }
    }

    /// A list of these.
    pub(crate) fn list<'a>(parts: impl ExactSizeIterator<Item = &'a Self> + Clone) -> Value {
        // Ranges of consecutive items of one list.
        let mut stretches: Vec<(&Rc<Value>, usize, usize)> = Vec::new();
        for part in parts.clone() {
            let Inner::Item(list, index) = &part.0 else { return Value::list(parts.map(Self::value).collect()) };
            match stretches.last_mut() {
                Some((same, _, end)) if index == end && Rc::ptr_eq(list, same) => *end += 1,
                _ => stretches.push((list, *index, index + 1)),
            }
            if stretches.len() > STRETCHES {
                return Value::list(parts.map(Self::value).collect());
            }
        }
        let slices = stretches.into_iter().map(|(list, from, to)| list.slice(from, to));
        slices.reduce(Value::concat).unwrap_or_else(|| Value::list(Vec::new()))
    }
}

impl From<Value> for Part {
    fn from(value: Value) -> Self {
        Self(Inner::Own(value))
    }
}

/// A body of at least this size gets a record of its own.
pub(crate) const LARGE_BODY: f64 = 65_536.0;

/// A body as it goes into a message.
#[derive(Clone, Debug)]
pub struct Body {
    /// The value; `undefined` when there is none.
    pub value: Part,
    /// How the value is encoded. 0: not at all. Other numbers are defined by the caller, and returned with the value.
    pub packing: u32,
    /// Estimated size in bytes. Large bodies get a record of their own.
    pub size: f64,
}

impl Body {
    /// No body.
    pub fn none() -> Self {
        Self { value: Value::undefined().into(), packing: 0, size: 0.0 }
    }

    /// A small body, as it is.
    pub fn small(value: Value) -> Self {
        Self { value: value.into(), packing: 0, size: 64.0 }
    }

    /// Whether it is large, and its value has not been read or is lost.
    pub(crate) fn is_absent(&self) -> bool {
        self.is_large() && self.value.value().is_undefined()
    }

    /// Whether it gets a record of its own.
    pub(crate) fn is_large(&self) -> bool {
        self.size >= LARGE_BODY
    }
}
