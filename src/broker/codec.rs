//! Support for the npm package's `codec` option. The package encodes and decodes. The database only stores which codec
//! it was created with: `[id, encoded sample]`, or undefined for none.

use super::Broker;
use crate::base::{Result, Value};
use crate::context::host::Host;
use crate::features::custom_store::api::initialize_store;
use crate::rules::definitions::load::check_codec;
use crate::runtime::core::Core;

#[doc(hidden)]
impl Broker {
    /// As [`Broker::open`]. A new database stores `codec`, and an existing one refuses another.
    pub async fn open_with_codec(host: Host, codec: Value) -> Result<Self> {
        let (core, due) = Core::open(host, codec).await?;
        initialize_store(&core).await?;
        core.start(due);
        Ok(Self::on(core))
    }

    /// Refuses any codec but the database's.
    pub fn check_codec(&self, codec: &Value) -> Result<()> {
        check_codec(&self.core.codec, codec)
    }

    /// The sample that the database was created with.
    pub fn codec_sample(&self) -> Value {
        self.core.codec.item(1)
    }
}
