//! Reads a value as serde-wasm-bindgen does, also where that is lax. `tests/client/formats.rs` holds both to one table.
//! A browser uses it only to find out why a body can't be read, because the errors of serde-wasm-bindgen have no kind.

use std::fmt;

use num_traits::ToPrimitive;
use serde::de::value::{self, MapDeserializer, SeqDeserializer};
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, Expected, IntoDeserializer, Unexpected, VariantAccess,
    Visitor,
};

use super::format_rules::{LIST_AS_MAP, MAX_SAFE_INTEGER, NOT_ITERABLE};
use super::shape::{Shape, is_object, pairs, property};
use crate::base::Value;

type Result<T> = std::result::Result<T, Error>;
type Name = &'static str;

#[derive(Debug)]
pub(super) struct Error {
    text: value::Error,
    pub(super) is_unknown_variant: bool,
}

impl serde::de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self { text: value::Error::custom(message), is_unknown_variant: false }
    }

    fn unknown_variant(variant: &str, expected: &'static [Name]) -> Self {
        Self { text: value::Error::unknown_variant(variant, expected), is_unknown_variant: true }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text.fmt(f)
    }
}

impl std::error::Error for Error {}

impl Shape {
    fn mismatch<T>(&self, expected: &dyn Expected) -> Result<T> {
        let found = match self {
            Self::Undefined | Self::Null => Unexpected::Unit,
            Self::Bool(flag) => Unexpected::Bool(*flag),
            Self::Number(number) => Unexpected::Float(*number),
            Self::BigInt(digits) => Unexpected::Other(&format!("{digits}n")),
            Self::Text(text) => Unexpected::Str(text),
            Self::Bytes(bytes) => Unexpected::Bytes(bytes),
            Self::List(_) => Unexpected::Other("Array"),
            Self::Object(_) => Unexpected::Other("Object"),
            Self::Map(_) => Unexpected::Other("Map"),
            Self::Other(kind) => Unexpected::Other(kind),
        };
        Err(Error::invalid_type(found, expected))
    }

    fn safe_integer(&self) -> Option<i64> {
        let Self::Number(number) = self else { return None };
        number.to_i64().filter(|integer| number.fract() == 0.0 && integer.unsigned_abs() <= MAX_SAFE_INTEGER)
    }

    /// `[...value]`.
    fn items(self, expected: &dyn Expected) -> Result<Vec<Value>> {
        match self {
            Self::List(items) => Ok(items),
            Self::Bytes(bytes) => Ok(bytes.into_iter().map(|byte| u32::from(byte).into()).collect()),
            Self::Map(entries) => Ok(pairs(entries)),
            Self::Object(_) | Self::Other(_) => self.mismatch(expected),
            _ => Err(Error::custom(NOT_ITERABLE)),
        }
    }

    /// `Object.entries(value)`.
    fn entries(self, expected: &dyn Expected) -> Result<Vec<(Self, Self)>> {
        let fields = match self {
            Self::Object(fields) => fields,
            Self::List(_) | Self::Bytes(_) => {
                (0_u64..).map(|at| at.to_string().into()).zip(self.items(expected)?).collect()
            }
            Self::Map(_) => Vec::new(),
            _ => return self.mismatch(expected),
        };
        Ok(fields.into_iter().map(|(name, value)| (Self::Text(name), value.into())).collect())
    }
}

fn outside(name: &str, lowest: &str, highest: &str) -> Error {
    Error::custom(format!("Couldn't deserialize {name} from a BigInt outside {lowest}::MIN..{highest}::MAX bounds"))
}

impl IntoDeserializer<'_, Error> for Shape {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// Methods that match on the shape. Any shape without an arm is a mismatch.
macro_rules! methods {
    ($self:ident, $visitor:ident; $($($method:ident($($argument:tt: $type:ty),*)),+ => $arms:tt)+) => {$($(
        fn $method<V: Visitor<'de>>($self, $($argument: $type,)* $visitor: V) -> Result<V::Value> {
            methods!($self, $visitor, $arms)
        }
    )+)+};
    ($self:ident, $visitor:ident, { $($arms:tt)+ }) => {
        match $self {
            $($arms)+
            #[allow(unreachable_patterns)]
            other => other.mismatch(&$visitor),
        }
    };
}

fn parse<T: std::str::FromStr>(digits: &str) -> Result<T> {
    let name = std::any::type_name::<T>();
    digits.parse().map_err(|_| outside(name, name, name))
}

impl<'de> Deserializer<'de> for Shape {
    type Error = Error;

    methods! {
        self, visitor;
        deserialize_any() => {
            Self::Undefined | Self::Null => visitor.visit_unit(),
            Self::Bool(flag) => visitor.visit_bool(flag),
            _ if let Some(integer) = self.safe_integer() => visitor.visit_i64(integer),
            Self::Number(number) => visitor.visit_f64(number),
            Self::BigInt(digits) if let Ok(integer) = digits.parse() => visitor.visit_i64(integer),
            Self::BigInt(digits) => visitor.visit_u64(digits.parse().map_err(|_| outside("i64 or u64", "i64", "u64"))?),
            Self::Text(_) => self.deserialize_string(visitor),
            Self::Bytes(bytes) => visitor.visit_byte_buf(bytes),
            Self::List(_) => self.deserialize_seq(visitor),
            Self::Object(_) | Self::Map(_) => self.deserialize_map(visitor),
        }
        deserialize_ignored_any() => { _ => visitor.visit_unit(), }
        deserialize_unit(), deserialize_unit_struct(_: Name) => { Self::Undefined | Self::Null => visitor.visit_unit(), }
        deserialize_option() => {
            Self::Undefined | Self::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
        deserialize_bool() => { Self::Bool(flag) => visitor.visit_bool(flag), }
        deserialize_f32(), deserialize_f64() => { Self::Number(number) => visitor.visit_f64(number), }
        deserialize_i8(), deserialize_i16(), deserialize_i32() => {
            _ if let Some(integer) = self.safe_integer() => visitor.visit_i64(integer),
        }
        deserialize_u8(), deserialize_u16(), deserialize_u32() => {
            _ if let Some(integer @ 0..) = self.safe_integer() => visitor.visit_u64(integer.unsigned_abs()),
        }
        deserialize_i64() => {
            Self::BigInt(digits) => visitor.visit_i64(parse(&digits)?),
            _ => self.deserialize_i32(visitor),
        }
        deserialize_u64() => {
            Self::BigInt(digits) => visitor.visit_u64(parse(&digits)?),
            _ => self.deserialize_u32(visitor),
        }
        deserialize_i128() => { Self::BigInt(digits) => visitor.visit_i128(parse(&digits)?), }
        deserialize_u128() => { Self::BigInt(digits) => visitor.visit_u128(parse(&digits)?), }
        deserialize_char() => { Self::Text(text) if let Ok(letter) = text.parse() => visitor.visit_char(letter), }
        deserialize_str(), deserialize_string(), deserialize_identifier() => {
            Self::Text(text) => visitor.visit_string(text.to_string()),
        }
        deserialize_bytes(), deserialize_byte_buf() => { Self::Bytes(_) | Self::List(_) => self.deserialize_any(visitor), }
        deserialize_newtype_struct(_: Name) => { _ => visitor.visit_newtype_struct(self), }
        deserialize_tuple(_: usize), deserialize_tuple_struct(_: Name, _: usize) => { _ => self.deserialize_seq(visitor), }
        deserialize_struct(_: Name, names: &'static [Name]) => {
            _ if is_object(&self) => {
                let fields = names.iter().filter_map(|name| Some((*name, property(&self, name)?)));
                visitor.visit_map(MapDeserializer::new(fields))
            }
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let items = self.items(&visitor)?;
        visitor.visit_seq(SeqDeserializer::new(items.into_iter().map(Self::from)))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let part = |pair: &Self, name| property(pair, name).unwrap_or(Self::Undefined);
        let entry = |pair: Value| match pair.into() {
            Self::Undefined | Self::Null => Err(Error::custom(LIST_AS_MAP)),
            pair => Ok((part(&pair, "0"), part(&pair, "1"))),
        };
        let entries = match self {
            Self::Object(_) => self.entries(&visitor)?,
            _ => self.items(&visitor)?.into_iter().map(entry).collect::<Result<_>>()?,
        };
        visitor.visit_map(MapDeserializer::new(entries.into_iter()))
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: Name, names: &'static [Name], visitor: V) -> Result<V::Value> {
        let entries = if let Self::Text(_) = self { vec![(self, Self::Undefined)] } else { self.entries(&visitor)? };
        let [(tag, content)] = <[_; 1]>::try_from(entries).map_err(|all| Error::invalid_length(all.len(), &"1"))?;
        // `#[serde(other)]` takes any name, but then refuses the variant's content.
        let is_unknown = matches!(&tag, Self::Text(name) if !names.contains(&&**name));
        let read = visitor.visit_enum(Variant { tag, content });
        read.map_err(|error| Error { is_unknown_variant: is_unknown || error.is_unknown_variant, ..error })
    }
}

struct Variant {
    tag: Shape,
    content: Shape,
}

impl<'de> EnumAccess<'de> for Variant {
    type Error = Error;
    type Variant = Shape;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Shape)> {
        Ok((seed.deserialize(self.tag)?, self.content))
    }
}

impl<'de> VariantAccess<'de> for Shape {
    type Error = Error;

    fn unit_variant(self) -> Result<()> {
        serde::Deserialize::deserialize(self)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, names: &'static [Name], visitor: V) -> Result<V::Value> {
        self.deserialize_struct("", names, visitor)
    }
}
