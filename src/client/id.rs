//! Typed UUIDs.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::rc::Rc;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use uuid::Uuid;

use super::contract::Untyped;
use super::error::ClientError;
use crate::base::ErrorCode;
use crate::verbs::Destination;

/// The traits are not derived, because a derive would ask the same of the type parameter.
macro_rules! impl_uuid {
    ($name:ident $(<$sends:ident>)?) => {
        impl$(<$sends>)? $name$(<$sends>)? {
            pub(super) fn new(uuid: Uuid) -> Self {
                Self(uuid $(, PhantomData::<fn() -> $sends>)?)
            }

            /// `text` is from the engine, which makes only UUIDs.
            pub(super) fn of(text: &str) -> Self {
                Self::new(Uuid::try_parse(text).unwrap_or_default())
            }

            pub(super) fn text(self) -> Rc<str> {
                crate::base::ids::text(self.0)
            }
        }

        impl$(<$sends>)? Clone for $name$(<$sends>)? {
            fn clone(&self) -> Self {
                *self
            }
        }

        impl$(<$sends>)? Copy for $name$(<$sends>)? {}

        impl$(<$sends>)? PartialEq for $name$(<$sends>)? {
            fn eq(&self, other: &Self) -> bool {
                self.0 == other.0
            }
        }

        impl$(<$sends>)? Eq for $name$(<$sends>)? {}

        impl$(<$sends>)? PartialOrd for $name$(<$sends>)? {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl$(<$sends>)? Ord for $name$(<$sends>)? {
            fn cmp(&self, other: &Self) -> Ordering {
                self.0.cmp(&other.0)
            }
        }

        impl$(<$sends>)? Hash for $name$(<$sends>)? {
            fn hash<H: Hasher>(&self, hasher: &mut H) {
                self.0.hash(hasher);
            }
        }

        impl$(<$sends>)? fmt::Debug for $name$(<$sends>)? {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_tuple(stringify!($name)).field(&self.0).finish()
            }
        }

        impl$(<$sends>)? fmt::Display for $name$(<$sends>)? {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl FromStr for $name {
            type Err = ClientError;

            fn from_str(text: &str) -> Result<Self, ClientError> {
                let error = |_| ClientError::new(ErrorCode::InvalidArgument, format!("{text:?} is not a UUID."));
                Uuid::try_parse(text).map(Self::new).map_err(error)
            }
        }

        impl$(<$sends>)? Serialize for $name$(<$sends>)? {
            fn serialize<W: Serializer>(&self, serializer: W) -> Result<W::Ok, W::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de $(, $sends)?> Deserialize<'de> for $name$(<$sends>)? {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let id: $name = String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)?;
                Ok(Self::new(id.0))
            }
        }
    };
}

/// The id of a message. It is the same at every attempt and after a reload, so it can be an idempotency key.
///
/// It is displayed, parsed and serialized as the text of a UUID.
pub struct MessageId(pub(super) Uuid);

/// The name of one end of a conversation. It stays valid after a reload. With a [`Contract`](super::Contract), `S` is the
/// enum that this end sends.
///
/// It is displayed, parsed and serialized as the text of a UUID.
pub struct ConversationHandle<S = Untyped>(pub(super) Uuid, PhantomData<fn() -> S>);

/// The id of a group: conversations of one service whose messages are handled one at a time, and which share a
/// [state](super::Client::group_state).
///
/// It is displayed, parsed and serialized as the text of a UUID. Any UUID of your own can name a new group.
pub struct GroupId(Uuid);

impl_uuid!(MessageId);
impl_uuid!(ConversationHandle<S>);
impl_uuid!(GroupId);

impl<S> ConversationHandle<S> {
    /// The same handle without its contract's type. [`Service::conversation`](super::Service::conversation) restores it.
    pub fn untyped(self) -> ConversationHandle {
        ConversationHandle::new(self.0)
    }
}

/// One end of a conversation: a [`ConversationHandle`] or a [`Conversation`](super::Conversation), or a reference to one.
pub trait ConversationRef {
    /// The enum that this end sends, or [`Untyped`].
    type Sends;

    /// The name of this end.
    fn handle(&self) -> ConversationHandle<Self::Sends>;
}

impl<S> ConversationRef for ConversationHandle<S> {
    type Sends = S;

    fn handle(&self) -> Self {
        *self
    }
}

impl<C: ConversationRef> ConversationRef for &C {
    type Sends = C::Sends;

    fn handle(&self) -> ConversationHandle<C::Sends> {
        C::handle(self)
    }
}

/// A group: its [`GroupId`], or any conversation in it.
pub trait GroupRef {
    #[doc(hidden)]
    fn name(&self) -> GroupName;
}

impl GroupRef for GroupId {
    fn name(&self) -> GroupName {
        GroupName::Id(*self)
    }
}

impl<C: ConversationRef> GroupRef for C {
    fn name(&self) -> GroupName {
        GroupName::Member(self.handle().untyped())
    }
}

/// It is not exported, so no other crate implements [`GroupRef`].
#[derive(Clone, Copy, Debug)]
pub enum GroupName {
    Id(GroupId),
    Member(ConversationHandle),
}

impl GroupName {
    pub(super) fn text(self) -> Rc<str> {
        match self {
            Self::Id(id) => id.text(),
            Self::Member(handle) => handle.text(),
        }
    }

    pub(super) fn destination(self) -> Destination {
        match self {
            Self::Id(id) => Destination::Named(id.text()),
            Self::Member(handle) => Destination::Conversation(handle.text()),
        }
    }
}
