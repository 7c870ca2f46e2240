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

pub(super) fn is_object(shape: &Shape) -> bool {
    matches!(shape, Shape::Bytes(_) | Shape::List(_) | Shape::Object(_) | Shape::Map(_))
}

/// `Array.from(map)`.
pub(super) fn pairs(entries: Vec<(Value, Value)>) -> Vec<Value> {
    entries.into_iter().map(|(key, value)| Value::list(vec![key, value])).collect()
}

/// `value[name]`, without the methods of lists, bytes and maps.
pub(super) fn property(shape: &Shape, name: &str) -> Option<Shape> {
    const INHERITED: [&str; 7] = [
        "constructor",
        "hasOwnProperty",
        "isPrototypeOf",
        "propertyIsEnumerable",
        "toLocaleString",
        "toString",
        "valueOf",
    ];
    let count = |count: usize| u32::try_from(count).ok().map(Value::from);
    let own = match (shape, name, index(name).and_then(|at| usize::try_from(at).ok())) {
        (Shape::Object(fields), ..) => fields.iter().find(|field| &*field.0 == name).map(|field| field.1.clone()),
        (Shape::List(items), "length", _) => count(items.len()),
        (Shape::Bytes(bytes), "length", _) => count(bytes.len()),
        (Shape::Map(entries), "size", _) => count(entries.len()),
        (Shape::List(items), _, Some(at)) => items.get(at).cloned(),
        (Shape::Bytes(bytes), _, Some(at)) => bytes.get(at).map(|byte| u32::from(*byte).into()),
        (Shape::Text(text), _, Some(at)) => {
            text.encode_utf16().nth(at).map(|unit| String::from_utf16_lossy(&[unit]).as_str().into())
        }
        _ => None,
    };
    own.map(Shape::from).or_else(|| INHERITED.contains(&name).then(|| Shape::Other("Function".into())))
}

pub(super) fn index(name: &str) -> Option<u32> {
    name.parse().ok().filter(|index: &u32| index.to_string() == name)
}
