//! The limits and the wording that the formats of both platforms share.

use serde_path_to_error::Path;

pub(super) const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

/// The estimated bytes of a number, and of a place in a list or an object.
pub(super) const WORD: f64 = 8.0;

pub(super) const NOT_ITERABLE: &str = "invalid type, expected a list or a map";
pub(super) const LIST_AS_MAP: &str = "it has a list where a map is expected";

/// The depth of the parts of a value that is at `depth`.
pub(super) fn deeper(depth: u32) -> Result<u32, String> {
    // As in serde_json. A deeper body, or one that contains itself, could overflow the stack.
    const MAX_DEPTH: u32 = 128;
    if depth == MAX_DEPTH {
        return Err(format!("it contains itself, or is nested more than {MAX_DEPTH} levels deep"));
    }
    Ok(depth + 1)
}

/// A problem with its field, and with what serde-wasm-bindgen leaves unsaid.
pub(super) fn describe(path: &Path, problem: &str) -> String {
    let advice = if problem.contains("floating point") && (problem.ends_with("u64") || problem.ends_with("i64")) {
        ". JavaScript must send a safe integer or a BigInt"
    } else if problem.starts_with("invalid length") && problem.ends_with("expected 1") {
        " field, the variant of an enum"
    } else {
        ""
    };
    if path.iter().len() == 0 { format!("{problem}{advice}") } else { format!("{path}: {problem}{advice}") }
}
