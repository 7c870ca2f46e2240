//! A contract as a pair of enums. `variant` converts their values to and from messages.

use std::any::type_name;
use std::collections::BTreeSet;
use std::fmt;
use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::{ClientError, Result};
use super::variant;
use crate::base::ErrorCode;
use crate::model::SentBy;

/// What the two ends of a conversation may send: the initiator a variant of the enum `I`, and the target one of `T`. Give
/// it to [`initiates`](super::ServiceBuilder::initiates) and [`accepts`](super::ServiceBuilder::accepts).
///
/// ```ignore-wasm32
/// # use pocket_broker::prelude::*;
/// # use serde::{Deserialize, Serialize};
/// #[derive(Serialize, Deserialize)]
/// enum Request { Order { dish: String } }
/// #[derive(Serialize, Deserialize)]
/// enum Reply { Ready }
/// const ORDERING: Contract<Request, Reply> = Contract::new("Ordering");
///
/// # async fn order(client: Client) -> Result<(), ClientError> {
/// let counter = client.service("Counter").initiates(ORDERING).await?;
/// let dialog = counter.begin_dialog("Kitchen").await?;
/// dialog.send(&Request::Order { dish: "soup".into() }).await?;
/// # Ok(()) }
/// ```
///
/// The initiator can't send the target's messages, or anything else:
///
/// ```compile_fail,E0277
/// # use pocket_broker::prelude::*;
/// # use serde::{Deserialize, Serialize};
/// # #[derive(Serialize, Deserialize)]
/// # enum Request { Order { dish: String } }
/// # #[derive(Serialize, Deserialize)]
/// # enum Reply { Ready }
/// # const ORDERING: Contract<Request, Reply> = Contract::new("Ordering");
/// # async fn order(client: Client) -> Result<(), ClientError> {
/// # let counter = client.service("Counter").initiates(ORDERING).await?;
/// # let dialog = counter.begin_dialog("Kitchen").await?;
/// dialog.send(&Reply::Ready).await?;
/// # Ok(()) }
/// ```
///
/// Nor can a handler answer with them:
///
/// ```compile_fail,E0277
/// # use pocket_broker::prelude::*;
/// # use serde::{Deserialize, Serialize};
/// # #[derive(Serialize, Deserialize)]
/// # enum Request { Order { dish: String } }
/// # #[derive(Serialize, Deserialize)]
/// # enum Reply { Ready }
/// # fn cook(kitchen: Service<Request, Reply>) -> Worker {
/// kitchen.activate_with(async |message, tx| {
///     tx.send(message.conversation, "Ready").await?;
///     Ok(())
/// })
/// # }
/// ```
///
/// # What JavaScript sees
///
/// A variant's name is the message type, and its content is the body. So the above is
/// `{ Ordering: { Order: "initiator", Ready: "target" } }`, with the body `{ dish: "soup" }` for `Order`. A unit
/// variant such as `Ready` is an `"empty"` message type. Both ends may send a name that both enums have.
/// serde's `rename` applies, but `tag` and `untagged` are refused.
///
/// # Adding and dropping variants
///
/// A release [skips](super::Queue#variants-of-other-releases) the message types that its enum lacks, or receives them as
/// its `#[serde(other)]` variant if it has one.
///
/// # A service with several contracts
///
/// Get one [`Service`](super::Service) of the same name for each contract, and send through those. Run the worker on
/// `client.service::<Inbox>(name)`, where the enum `Inbox` has a variant for each message type that can arrive.
pub struct Contract<I, T> {
    name: &'static str,
    ends: PhantomData<fn(I) -> T>,
}

impl<I, T> Contract<I, T> {
    /// The contract that is stored under this name.
    pub const fn new(name: &'static str) -> Self {
        Self { name, ends: PhantomData }
    }

    /// Its name.
    pub const fn name(&self) -> &'static str {
        self.name
    }
}

/// A [`Contract`] without its Rust types.
#[derive(Debug)]
pub(super) struct Definition {
    pub(super) name: &'static str,
    pub(super) senders: Vec<(String, SentBy)>,
    /// The message types without a body.
    pub(super) empty: Vec<&'static str>,
}

impl<I: DeserializeOwned, T: DeserializeOwned> Contract<I, T> {
    pub(super) fn definition(&self) -> Result<Definition> {
        let initiator = self.names::<I>()?;
        let target = self.names::<T>()?;
        let mut definition = Definition { name: self.name, senders: Vec::new(), empty: Vec::new() };
        for name in BTreeSet::from_iter(initiator.iter().chain(target)) {
            let sender = match (initiator.contains(name), target.contains(name)) {
                (true, true) => SentBy::Any,
                (true, false) => SentBy::Initiator,
                (false, _) => SentBy::Target,
            };
            definition.senders.push(((*name).into(), sender));
            if !variant::has_content::<I>(name) && !variant::has_content::<T>(name) {
                definition.empty.push(name);
            }
        }
        Ok(definition)
    }

    fn names<E: DeserializeOwned>(&self) -> Result<&'static [&'static str]> {
        variant::names::<E>().ok_or_else(|| {
            let text = format!(
                "The contract \"{}\" needs two enums without serde's `tag` or `untagged`, and `{}` is none.",
                self.name,
                type_name::<E>()
            );
            ClientError::new(ErrorCode::InvalidArgument, text).about_contract(self.name)
        })
    }
}

impl<I, T> Clone for Contract<I, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<I, T> Copy for Contract<I, T> {}

impl<I, T> fmt::Debug for Contract<I, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Contract").field(&self.name).finish()
    }
}

/// In place of a [`Contract`]'s enum: the conversation sends a body of any type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Untyped {}

/// Says that a conversation may send a `B`: the enum of its [`Contract`], or anything if it is [`Untyped`].
#[diagnostic::on_unimplemented(
    message = "the contract lets this end send `{Self}`, not `{B}`",
    label = "not a `{Self}`"
)]
pub trait Sends<B: ?Sized> {
    #[doc(hidden)]
    const IS_VARIANT: bool;
}

impl<B: ?Sized> Sends<B> for Untyped {
    const IS_VARIANT: bool = false;
}

impl<E: Serialize> Sends<E> for E {
    const IS_VARIANT: bool = true;
}
