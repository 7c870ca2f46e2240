//! The validations that JavaScript has defined, for bodies that this client has not made.

use super::wire_body::to_json;
use crate::base::Value;
use crate::model::Validation;
use crate::remote::inbound::Verdict;

/// `owner` is the message type or the queue that has the validation.
pub(in crate::client) fn validate(owner: &str, validation: Validation, body: &Value) -> Verdict {
    match validation {
        Validation::Empty if !body.is_undefined() => {
            Verdict::Invalid(format!("\"{owner}\" is defined as \"empty\", and the message has a body.").into())
        }
        Validation::Json if to_json(body.clone(), 0).is_none() => {
            Verdict::Invalid(format!("\"{owner}\" is defined as \"json\", and JSON would alter the body.").into())
        }
        Validation::Schema => {
            Verdict::Unchecked(format!("\"{owner}\" has a validator, which only JavaScript can run.").into())
        }
        Validation::None | Validation::Empty | Validation::Json => Verdict::Fine,
    }
}
