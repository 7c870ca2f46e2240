//! serde-wasm-bindgen's serializer, with two choices made for each value instead of for the whole body:
//!
//! - A 64-bit integer is a number if that is exact, and a BigInt otherwise.
//! - A map is a plain object if all its keys are strings, and a `Map` otherwise.

use js_sys::{Array, Map, Object};
use serde::ser::{self, Serialize, Serializer};
use serde_wasm_bindgen::Error;
use wasm_bindgen::{JsCast, JsValue};

use crate::client::format_rules::MAX_SAFE_INTEGER;
use crate::web::convert::Opaque;

type Inner = &'static serde_wasm_bindgen::Serializer;
const INNER: Inner = &serde_wasm_bindgen::Serializer::new().serialize_missing_as_null(true);

type Result<T = JsValue> = std::result::Result<T, Error>;
type Name = &'static str;

pub(super) struct Plain;

/// A list, a map or a struct, whose parts go through [`Plain`] too.
pub(super) struct Compound<S>(S);

fn part<T: Serialize + ?Sized>(value: &T) -> Result<Opaque> {
    value.serialize(Plain).map(Opaque)
}

macro_rules! forward_values {
    ($($method:ident($($argument:ident: $type:ty),*);)+) => {$(
        fn $method(self, $($argument: $type),*) -> Result {
            INNER.$method($($argument),*)
        }
    )+};
}

macro_rules! forward_compounds {
    ($($method:ident($($argument:ident: $type:ty),*) -> $compound:ident;)+) => {$(
        type $compound = Compound<<Inner as Serializer>::$compound>;

        fn $method(self, $($argument: $type),*) -> Result<Self::$compound> {
            INNER.$method($($argument),*).map(Compound)
        }
    )+};
}

impl Serializer for Plain {
    type Ok = JsValue;
    type Error = Error;

    fn serialize_i64(self, value: i64) -> Result {
        if value.unsigned_abs() <= MAX_SAFE_INTEGER { INNER.serialize_i64(value) } else { Ok(value.into()) }
    }

    fn serialize_u64(self, value: u64) -> Result {
        if value <= MAX_SAFE_INTEGER { INNER.serialize_u64(value) } else { Ok(value.into()) }
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Name, value: &T) -> Result {
        INNER.serialize_newtype_struct(name, &part(value)?)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, name: Name, at: u32, variant: Name, value: &T) -> Result {
        INNER.serialize_newtype_variant(name, at, variant, &part(value)?)
    }

    forward_values! {
        serialize_i8(value: i8); serialize_i16(value: i16); serialize_i32(value: i32); serialize_i128(value: i128);
        serialize_u8(value: u8); serialize_u16(value: u16); serialize_u32(value: u32); serialize_u128(value: u128);
        serialize_f32(value: f32); serialize_f64(value: f64); serialize_bool(value: bool);
        serialize_char(value: char); serialize_str(value: &str); serialize_bytes(value: &[u8]);
        serialize_none(); serialize_unit(); serialize_unit_struct(name: Name);
        serialize_unit_variant(name: Name, at: u32, variant: Name);
    }

    forward_compounds! {
        serialize_seq(length: Option<usize>) -> SerializeSeq;
        serialize_tuple(length: usize) -> SerializeTuple;
        serialize_tuple_struct(name: Name, length: usize) -> SerializeTupleStruct;
        serialize_tuple_variant(name: Name, at: u32, variant: Name, length: usize) -> SerializeTupleVariant;
        serialize_map(length: Option<usize>) -> SerializeMap;
        serialize_struct(name: Name, length: usize) -> SerializeStruct;
        serialize_struct_variant(name: Name, at: u32, variant: Name, length: usize) -> SerializeStructVariant;
    }
}

macro_rules! forward_parts {
    ($($compound:ident::$method:ident($($key:ident)?);)+) => {$(
        impl<S: ser::$compound<Ok = JsValue, Error = Error>> ser::$compound for Compound<S> {
            type Ok = JsValue;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($key: Name,)? value: &T) -> Result<()> {
                self.0.$method($($key,)? &part(value)?)
            }

            fn end(self) -> Result {
                self.0.end()
            }
        }
    )+};
}

forward_parts! {
    SerializeSeq::serialize_element();
    SerializeTuple::serialize_element();
    SerializeTupleStruct::serialize_field();
    SerializeTupleVariant::serialize_field();
    SerializeStruct::serialize_field(key);
    SerializeStructVariant::serialize_field(key);
}

impl<S: ser::SerializeMap<Ok = JsValue, Error = Error>> ser::SerializeMap for Compound<S> {
    type Ok = JsValue;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        self.0.serialize_key(&part(key)?)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.0.serialize_value(&part(value)?)
    }

    fn end(self) -> Result {
        let map: Map = self.0.end()?.unchecked_into();
        let has_text_keys = Array::from(&map.keys()).iter().all(|key| key.is_string());
        // Unlike an assignment, `fromEntries` keeps a key named `__proto__`.
        Ok(if has_text_keys { Object::from_entries(&map)?.into() } else { map.into() })
    }
}
