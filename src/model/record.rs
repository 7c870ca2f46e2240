//! Record encoding. A record is a list that starts with a format number. New fields are only added at the end.

use std::rc::Rc;

use num_traits::ToPrimitive;
use uuid::Uuid;

use crate::base::{Error, ErrorCode, Value};
use crate::store::{Key, LOST, StoreName};

/// Converts a number for a value or a key. Exact, because all stored numbers stay below 2^53.
pub(crate) fn float(number: u64) -> f64 {
    number.to_f64().unwrap_or(f64::MAX)
}

/// A number as a value.
pub(crate) fn value(number: u64) -> Value {
    Value::from(float(number))
}

/// Numbers as values.
pub(crate) fn values(numbers: &[u64]) -> impl Iterator<Item = Value> {
    numbers.iter().copied().map(value)
}

/// The value of a lookup. All of its data is in its key.
pub(crate) fn empty() -> Value {
    Value::list(vec![Value::from(1u32)])
}

/// A text, or null.
pub(crate) fn optional(text: Option<&str>) -> Value {
    text.map_or_else(Value::null, Value::from)
}

/// Why a record can't be read.
#[derive(Debug)]
pub(crate) enum Unreadable {
    /// A field is missing or has the wrong type.
    Field(&'static str),
    /// Written by a newer build.
    Format(u64),
}

impl Unreadable {
    /// For a record of the wrong shape, which may be the store's stand-in for a lost one.
    pub(crate) fn shape(record: &Value, problem: &'static str) -> Self {
        Self::Field(if record.text().as_deref() == Some(LOST) { LOST } else { problem })
    }

    /// The error, naming the store and the key.
    pub(crate) fn at(self, store: StoreName, key: &Key) -> Error {
        match self {
            Self::Field(problem) => Error::corrupt(store.name(), key, problem),
            Self::Format(format) => Error::new(
                ErrorCode::VersionTooNew,
                format!("A record of the object store \"{}\" has format {format}, which this build does not know. Load the newer build: reload the page.", store.name()),
            )
            .with("store", store.name()),
        }
    }
}

/// The result of decoding. [`Unreadable::at`] turns the failure into an error that names the record.
pub(crate) type Read<T> = std::result::Result<T, Unreadable>;

/// Reads records in order. Stops at the first unreadable one, and returns its index and the reason.
pub(crate) fn read_all<T>(records: &[Value], read: impl Fn(&Value) -> Read<T>) -> Result<Vec<T>, (usize, Unreadable)> {
    records.iter().enumerate().map(|(index, record)| read(record).map_err(|problem| (index, problem))).collect()
}

/// Reads a record from its first field to its last. Each question about a value is a call into JavaScript, so the usual
/// case is tested first.
#[derive(Debug)]
pub(crate) struct Fields {
    items: std::vec::IntoIter<Value>,
}

impl Fields {
    /// Opens a record of format 1.
    pub(crate) fn open(record: &Value) -> Read<Self> {
        Self::part(record)?.after_format()
    }

    pub(crate) fn of(items: Vec<Value>) -> Self {
        Self { items: items.into_iter() }
    }

    /// The fields after the next one, which must be the format number 1.
    pub(crate) fn after_format(mut self) -> Read<Self> {
        match self.number()? {
            1 => Ok(self),
            format => Err(Unreadable::Format(format)),
        }
    }

    /// Opens a list inside a record.
    pub(crate) fn part(list: &Value) -> Read<Self> {
        list.to_list().map(Self::of).ok_or_else(|| Unreadable::shape(list, "it is not a list"))
    }

    /// The number of fields that have not been read.
    pub(crate) fn left(&self) -> usize {
        self.items.len()
    }

    /// The next field, unless it is null or absent.
    fn optional(&mut self) -> Option<Value> {
        self.items.next().filter(|item| !item.is_nothing())
    }

    /// The next field, whatever it is; `undefined` after the last one: older records are shorter.
    pub(crate) fn any(&mut self) -> Value {
        self.items.next().unwrap_or_default()
    }

    /// The next field, a whole number.
    pub(crate) fn number(&mut self) -> Read<u64> {
        whole(&self.any())
    }

    /// The next field, a number of at most 32 bits.
    pub(crate) fn small(&mut self) -> Read<u32> {
        self.number()?.to_u32().ok_or(Unreadable::Field("a number is too large"))
    }

    /// The next field, any number.
    pub(crate) fn float(&mut self) -> Read<f64> {
        self.any().number().ok_or(Unreadable::Field("a number is missing"))
    }

    /// The next field, a whole number or nothing.
    pub(crate) fn optional_number(&mut self) -> Read<Option<u64>> {
        self.optional().as_ref().map(whole).transpose()
    }

    /// The next field, a text.
    pub(crate) fn text(&mut self) -> Read<Rc<str>> {
        text(&self.any())
    }

    /// The next field, the text of a message id.
    pub(crate) fn id(&mut self) -> Read<Uuid> {
        Uuid::try_parse(&self.text()?).map_err(|_| Unreadable::Field("the id of a message is missing"))
    }

    /// The next field, a text or nothing.
    pub(crate) fn optional_text(&mut self) -> Read<Option<Rc<str>>> {
        self.optional().as_ref().map(text).transpose()
    }

    /// The next field, a boolean; false where there is none.
    pub(crate) fn flag(&mut self) -> Read<bool> {
        let item = self.any();
        item.boolean().or_else(|| item.is_undefined().then_some(false)).ok_or(Unreadable::Field("a boolean is missing"))
    }

    /// The next field, a list; empty where there is none.
    pub(crate) fn list(&mut self) -> Read<Vec<Value>> {
        let item = self.any();
        item.to_list().or_else(|| item.is_undefined().then(Vec::new)).ok_or(Unreadable::Field("a list is missing"))
    }
}

fn text(item: &Value) -> Read<Rc<str>> {
    item.text().map(Rc::from).ok_or(Unreadable::Field("a text is missing"))
}

/// A number beyond 2^53 is damage: counting on from it would repeat numbers, or overflow.
pub(crate) fn whole(item: &Value) -> Read<u64> {
    item.number()
        .filter(|number| number.fract() == 0.0)
        .and_then(|number| number.to_u64())
        .filter(|number| *number <= 1 << 53)
        .ok_or(Unreadable::Field("a whole number is missing"))
}
