//! One table of bodies, with the same results natively and in a browser.

use std::collections::BTreeMap;
use std::ffi::CString;

use pocket_broker::client::DelayedMessage;
use serde_json::{Value as Json, json};

use crate::support::*;

#[derive(Debug, Serialize, Deserialize)]
struct One<T> {
    a: T,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Strict {
    #[serde(alias = "old")]
    a: u32,
}

#[derive(Debug, Serialize, Deserialize)]
struct Flat<T> {
    #[serde(flatten)]
    rest: T,
}

/// Names that JavaScript's own values have.
#[derive(Debug, Serialize, Deserialize)]
struct Measures {
    length: Option<u32>,
    size: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Car {
    constructor: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
enum External {
    Unit,
    Newtype(Option<u32>),
    Tuple(u32, u32),
    Struct { a: u32 },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "t")]
enum Internal<T> {
    Unit,
    Newtype(T),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "t", content = "c")]
enum Adjacent<T> {
    Unit,
    Newtype(T),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged<A, B> {
    First(A),
    Second(B),
}

/// A map that keeps its order, and takes any keys.
#[derive(Debug)]
struct Entries<K>(Vec<(K, u32)>);

impl<K: Serialize> Serialize for Entries<K> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(key, value)| (key, value)))
    }
}

impl<'de, K: Deserialize<'de>> Deserialize<'de> for Entries<K> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de, K: Deserialize<'de>> serde::de::Visitor<'de> for Entries<K> {
    type Value = Self;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("entries")
    }

    fn visit_map<A: serde::de::MapAccess<'de>>(self, mut map: A) -> Result<Self, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect::<Result<_, _>>().map(Self)
    }
}

/// Each key's value is its place.
fn keys<K>(keys: impl IntoIterator<Item = K>) -> Entries<K> {
    Entries(keys.into_iter().zip(0..).collect())
}

fn nested(levels: usize) -> Json {
    (0..levels).fold(json!(1), |inner, _| Json::Array(vec![inner]))
}

/// The message that the broker has stored for `body`.
pub(crate) async fn stored<T: Serialize + 'static>(shop: &Shop, body: T) -> Result<DelayedMessage> {
    let id = shop.client.queue::<T>("orders").await?.enqueue(&body).delay(secs(1)).await?;
    let message = shop.client.delayed().await?.remove(0);
    shop.client.cancel_delayed(id).await?;
    Ok(message)
}

pub(crate) fn reloaded(message: &DelayedMessage) -> DelayedMessage {
    serde_json::from_str(&serde_json::to_string(message).unwrap()).unwrap()
}

fn read<T: serde::de::DeserializeOwned + std::fmt::Debug>(message: DelayedMessage) -> Result<String> {
    message.body::<T>().map(|body| format!("{body:?}"))
}

#[track_caller]
fn check(
    row: &str,
    message: Result<DelayedMessage>,
    read: fn(DelayedMessage) -> Result<String>,
    expected: Result<&str, &str>,
) {
    for message in [message.clone(), message.map(|message| reloaded(&message))] {
        let found = message.and_then(read).map_err(|error| error.to_string());
        let found = found.as_deref().map_err(|error| error.split_once(": ").unwrap().1.trim_end_matches('.'));
        assert_eq!(found, expected, "{row}");
    }
}

#[apply(mount)]
async fn a_body_is_read_the_same_on_both_platforms_and_after_it_was_saved(shop: Shop) -> Result<()> {
    const TOO_DEEP: &str = "it contains itself, or is nested more than 128 levels deep";
    macro_rules! table {
        ($($body:expr => $type:ty, $expected:expr;)+) => {$(
            check(stringify!($body => $type), stored(&shop, $body).await, read::<$type>, $expected);
        )+};
    }
    table! {
        // Numbers
        5.0 => u32, Ok("5");
        5 => f32, Ok("5.0");
        5.5 => i32, Err("invalid type: floating point `5.5`, expected i32");
        -1 => u32, Err("invalid type: floating point `-1.0`, expected u32");
        256 => u8, Err("invalid value: integer `256`, expected u8");
        -0.0 => f64, Ok("-0.0");
        -0.0 => u32, Ok("0");
        [f64::NAN, f64::NEG_INFINITY, 5e-324, 1e300] => Vec<f64>, Ok("[NaN, -inf, 5e-324, 1e300]");
        0.1_f32 => f64, Ok("0.10000000149011612");
        1e300 => f32, Ok("inf");
        1 => bool, Err("invalid type: floating point `1.0`, expected a boolean");
        1e16 => u64, Err("invalid type: floating point `10000000000000000.0`, expected u64. JavaScript must send a safe integer or a BigInt");
        // BigInts
        (1_u64 << 53) - 1 => f64, Ok("9007199254740991.0");
        1_u64 << 53 => f64, Err("invalid type: 9007199254740992n, expected f64");
        5_u128 => u64, Ok("5");
        5_u128 => u32, Err("invalid type: 5n, expected u32");
        5_u64 => u128, Err("invalid type: floating point `5.0`, expected u128");
        i64::MIN => i128, Ok("-9223372036854775808");
        u128::MAX => u128, Ok("340282366920938463463374607431768211455");
        u64::MAX => i64, Err("Couldn't deserialize i64 from a BigInt outside i64::MIN..i64::MAX bounds");
        // Texts and bytes
        '🍲' => String, Ok(r#""🍲""#);
        "🍲" => char, Ok("'🍲'");
        "ab" => char, Err(r#"invalid type: string "ab", expected a character"#);
        "ab" => CString, Err(r#"invalid type: string "ab", expected byte array"#);
        c"ab" => String, Err("invalid type: byte array, expected a string");
        c"ab" => Vec<u8>, Ok("[97, 98]");
        vec![97] => CString, Ok(r#""a""#);
        // Unit and options
        () => Option<u32>, Ok("None");
        true => Option<bool>, Ok("Some(true)");
        () => u32, Err("invalid type: unit value, expected u32");
        json!([]) => (), Err("invalid type: Array, expected unit");
        // Lists
        vec![1] => (u32, u32), Err("invalid length 1, expected a tuple of size 2");
        json!({ "a": "ab" }) => One<Vec<char>>, Err("a: invalid type, expected a list or a map");
        json!({}) => Vec<u8>, Err("invalid type: Object, expected a sequence");
        keys([7]) => Vec<(u32, u32)>, Ok("[(7, 0)]");
        // Maps
        keys(["b", "10", "2", "01", "b"]) => Entries<String>, Ok(r#"Entries([("2", 2), ("10", 1), ("b", 4), ("01", 3)])"#);
        keys([2.0, -0.0, f64::NAN, 0.0, f64::NAN]) => Entries<f64>, Ok("Entries([(2.0, 0), (0.0, 3), (NaN, 4)])");
        keys([[1], [1]]) => Entries<Vec<u8>>, Ok("Entries([([1], 0), ([1], 1)])");
        keys(["", "", "__proto__"]) => Entries<String>, Ok(r#"Entries([("", 1), ("__proto__", 2)])"#);
        keys(["7"]) => Entries<f64>, Err(r#"?: invalid type: string "7", expected f64"#);
        keys([7]) => u32, Err("invalid type: Map, expected u32");
        json!([["a", "b"], "cd"]) => BTreeMap<char, char>, Ok("{'a': 'b', 'c': 'd'}");
        json!({ "a": [null] }) => One<Entries<String>>, Err("a: it has a list where a map is expected");
        // Structs
        vec![7] => One<u32>, Err("missing field `a`");
        keys([0]) => One<u32>, Err("missing field `a`");
        7 => One<u32>, Err("invalid type: floating point `7.0`, expected struct One");
        json!({ "a": [1, "x"] }) => One<Vec<u8>>, Err(r#"a[1]: invalid type: string "x", expected u8"#);
        json!({ "b": 1 }) => One<Option<u32>>, Ok("One { a: None }");
        json!({ "old": 1 }) => Strict, Ok("Strict { a: 1 }");
        json!({ "a": 1, "old": 1 }) => Strict, Err("duplicate field `a`");
        vec![7] => Measures, Ok("Measures { length: Some(1), size: None }");
        keys([7]) => Measures, Ok("Measures { length: None, size: Some(1) }");
        Flat { rest: One { a: 5.0 } } => Flat<One<u32>>, Ok("Flat { rest: One { a: 5 } }");
        // Enums
        1 => External, Err("invalid type: floating point `1.0`, expected enum External");
        [External::Unit, External::Newtype(Some(1))] => Vec<External>, Ok("[Unit, Newtype(Some(1))]");
        [External::Tuple(1, 2), External::Struct { a: 1 }] => Vec<External>, Ok("[Tuple(1, 2), Struct { a: 1 }]");
        json!(["Newtype", { "Unit": null }]) => Vec<External>, Ok("[Newtype(None), Unit]");
        json!({ "Struct": [1] }) => External, Err("Struct: missing field `a`");
        json!({ "Unit": null, "b": 1 }) => External, Err("invalid length 2, expected 1 field, the variant of an enum");
        json!(["Unit"]) => External, Err("unknown variant `0`, expected one of `Unit`, `Newtype`, `Tuple`, `Struct`");
        Internal::Newtype(One { a: u64::MAX }) => Internal<One<u64>>, Ok("Newtype(One { a: 18446744073709551615 })");
        json!({ "t": 0 }) => Internal<One<u64>>, Err("t: invalid type: floating point `0.0`, expected variant identifier");
        Adjacent::Newtype(5_u128) => Adjacent<u128>, Ok("Newtype(5)");
        json!(["Unit", null]) => Adjacent<u128>, Err("missing field `t`");
        5.5 => Untagged<u32, f64>, Ok("Second(5.5)");
        // JSON
        (5.0, -0.0, f64::NAN, 5_u128) => Json, Ok("Array [Number(5), Number(0), Null, Number(5)]");
        c"ab" => Json, Err("invalid type: byte array, expected any valid JSON value");
        u128::MAX => Json, Err("Couldn't deserialize i64 or u64 from a BigInt outside i64::MIN..u64::MAX bounds");
        // Depth. An entry of a `Map` is a level too.
        nested(128) => serde::de::IgnoredAny, Ok("IgnoredAny");
        nested(129) => Json, Err(TOO_DEEP);
        keys([nested(126)]) => serde::de::IgnoredAny, Ok("IgnoredAny");
        keys([nested(127)]) => Json, Err(TOO_DEEP);
        // The limits that the documentation of `Queue` names
        Some(None::<u32>) => Option<Option<u32>>, Ok("None");
        Some(()) => Option<()>, Ok("None");
        Flat { rest: One { a: 5_u128 } } => Flat<One<u128>>, Err("u128 is not supported");
        Internal::Newtype(One { a: 5_i128 }) => Internal<One<i128>>, Err("i128 is not supported");
        5_u128 => Untagged<u128, ()>, Err("data did not match any variant of untagged enum Untagged");
        Flat { rest: One { a: -0.0 } } => Flat<One<f64>>, Ok("Flat { rest: One { a: 0.0 } }");
        json!({ "a": "x" }) => Flat<One<u32>>, Err(r#"invalid type: string "x", expected u32"#);
        Untagged::<u32, f64>::Second(5.0) => Untagged<u32, f64>, Ok("First(5)");
        Internal::Newtype(5) => Json, Err("cannot serialize tagged newtype variant Internal::Newtype containing an integer");
        json!({ "a": 1, "b": 2 }) => Strict, Ok("Strict { a: 1 }");
        vec![1, 2, 3] => (u32, u32), Ok("(1, 2)");
        json!({}) => Car, Err("constructor: invalid type: Function, expected a string");
    }
    Ok(())
}

#[apply(mount)]
async fn a_body_has_the_same_size_on_both_platforms(shop: Shop) -> Result<()> {
    for (message, size) in [
        (stored(&shop, u128::MAX).await?, "8"),
        (stored(&shop, "é🍲").await?, "6"),
        (stored(&shop, c"abc").await?, "3"),
        (stored(&shop, json!({ "a": [1, null] })).await?, "40"),
        (stored(&shop, keys([7])).await?, "40"),
    ] {
        assert_eq!(json!(message)["v1"]["size"], size);
    }
    Ok(())
}
