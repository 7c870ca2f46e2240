//! Writes the values that `browser/serializer.rs` writes.

use num_traits::ToPrimitive;
use serde::de::value::Error;
use serde::ser::{self, Serialize, Serializer};

use crate::base::Value;
use crate::client::format_rules::MAX_SAFE_INTEGER;
use crate::client::shape::Shape;

type Result<T = Value> = std::result::Result<T, Error>;
type Name = &'static str;

pub(super) struct Plain;

/// A list, a map or a struct.
pub(super) struct Compound {
    variant: Option<Name>,
    keys: Vec<Value>,
    values: Vec<Value>,
}

fn big_int(value: impl ToString) -> Value {
    Shape::BigInt(value.to_string().into()).into()
}

fn integer(value: i128) -> Value {
    let exact = value.to_f64().filter(|_| value.unsigned_abs() <= MAX_SAFE_INTEGER.into());
    exact.map_or_else(|| big_int(value), Value::Number)
}

fn tagged(variant: Option<Name>, value: Value) -> Value {
    match variant {
        Some(variant) => Value::object(vec![(variant, value)]),
        None => value,
    }
}

impl Compound {
    fn list(self) -> Value {
        Value::List(self.values)
    }

    fn map(self) -> Value {
        match self.keys.iter().map(Value::text).collect::<Option<Vec<_>>>() {
            Some(names) => Shape::Object(names.into_iter().map(Into::into).zip(self.values).collect()).into(),
            None => Shape::Map(self.keys.into_iter().zip(self.values).collect()).into(),
        }
    }
}

macro_rules! values {
    ($($method:ident($($argument:tt: $type:ty),*) => $value:expr;)+) => {$(
        fn $method(self, $($argument: $type),*) -> Result {
            Ok($value)
        }
    )+};
}

macro_rules! compounds {
    ($($method:ident($($argument:tt: $type:ty),*) -> $compound:ident, $variant:expr;)+) => {$(
        type $compound = Compound;

        fn $method(self, $($argument: $type),*) -> Result<Compound> {
            Ok(Compound { variant: $variant, keys: Vec::new(), values: Vec::new() })
        }
    )+};
}

impl Serializer for Plain {
    type Ok = Value;
    type Error = Error;

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Result {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: Name, _: u32, variant: Name, value: &T) -> Result {
        Ok(tagged(Some(variant), value.serialize(self)?))
    }

    values! {
        serialize_i8(value: i8) => integer(value.into()); serialize_u8(value: u8) => integer(value.into());
        serialize_i16(value: i16) => integer(value.into()); serialize_u16(value: u16) => integer(value.into());
        serialize_i32(value: i32) => integer(value.into()); serialize_u32(value: u32) => integer(value.into());
        serialize_i64(value: i64) => integer(value.into()); serialize_u64(value: u64) => integer(value.into());
        serialize_i128(value: i128) => big_int(value); serialize_u128(value: u128) => big_int(value);
        serialize_f32(value: f32) => f64::from(value).into(); serialize_f64(value: f64) => value.into();
        serialize_char(value: char) => value.to_string().as_str().into(); serialize_str(value: &str) => value.into();
        serialize_bool(value: bool) => value.into(); serialize_bytes(value: &[u8]) => Value::from_bytes(value);
        serialize_none() => Value::Null; serialize_unit() => Value::Null; serialize_unit_struct(_: Name) => Value::Null;
        serialize_unit_variant(_: Name, _: u32, variant: Name) => variant.into();
    }

    compounds! {
        serialize_seq(_: Option<usize>) -> SerializeSeq, None;
        serialize_tuple(_: usize) -> SerializeTuple, None;
        serialize_tuple_struct(_: Name, _: usize) -> SerializeTupleStruct, None;
        serialize_tuple_variant(_: Name, _: u32, variant: Name, _: usize) -> SerializeTupleVariant, Some(variant);
        serialize_map(_: Option<usize>) -> SerializeMap, None;
        serialize_struct(_: Name, _: usize) -> SerializeStruct, None;
        serialize_struct_variant(_: Name, _: u32, variant: Name, _: usize) -> SerializeStructVariant, Some(variant);
    }
}

macro_rules! parts {
    ($($compound:ident as $finish:ident: $($method:ident($($key:ident)?) -> $parts:ident),+;)+) => {$(
        impl ser::$compound for Compound {
            type Ok = Value;
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($key: Name,)? part: &T) -> Result<()> {
                self.$parts.push(part.serialize(Plain)?);
                $(self.keys.push($key.into());)?
                Ok(())
            })+

            fn end(self) -> Result {
                Ok(tagged(self.variant, self.$finish()))
            }
        }
    )+};
}

parts! {
    SerializeSeq as list: serialize_element() -> values;
    SerializeTuple as list: serialize_element() -> values;
    SerializeTupleStruct as list: serialize_field() -> values;
    SerializeTupleVariant as list: serialize_field() -> values;
    SerializeMap as map: serialize_key() -> keys, serialize_value() -> values;
    SerializeStruct as map: serialize_field(key) -> values;
    SerializeStructVariant as map: serialize_field(key) -> values;
}
