//! Typed UUIDs.

use std::fmt;
use std::rc::Rc;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use uuid::Uuid;

use super::error::ClientError;
use crate::base::ErrorCode;

macro_rules! uuid_type {
    ($(#[$doc:meta])+ $name:ident) => {
        $(#[$doc])+
        ///
        /// It is displayed, parsed and serialized as the text of a UUID.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub(super) Uuid);

        impl $name {
            /// `text` is from the engine, which makes only UUIDs.
            pub(super) fn of(text: &str) -> Self {
                Self(Uuid::try_parse(text).unwrap_or_default())
            }

            pub(super) fn text(self) -> Rc<str> {
                crate::base::ids::text(self.0)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl FromStr for $name {
            type Err = ClientError;

            fn from_str(text: &str) -> Result<Self, ClientError> {
                let error = |_| ClientError::new(ErrorCode::InvalidArgument, format!("{text:?} is not a UUID."));
                Uuid::try_parse(text).map(Self).map_err(error)
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}

uuid_type! {
    /// The id of a message. It is the same at every attempt and after a reload, so it can be an idempotency key.
    MessageId
}

uuid_type! {
    /// The name of one end of a conversation. It stays valid after a reload.
    ConversationHandle
}
