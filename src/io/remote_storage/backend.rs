//! The operations that this crate needs from an object store or a folder.

use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use model::NodeId;

use crate::StoreError;

/// Returns the timeout for a request that transfers `bytes`: `timeout`, plus a tenth of `timeout` for each MiB.
pub(crate) fn time_for(timeout: Duration, bytes: u64) -> Duration {
    timeout.saturating_add((timeout / 10).saturating_mul((bytes >> 20) as u32))
}

/// A bucket or a folder.
#[async_trait]
pub(crate) trait Backend: Send + Sync {
    /// Returns an object or a range of it. The result is shorter than the range if the object is.
    async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes, StoreError>;

    /// Stores the parts as one object, which appears whole or not at all, and is durable when this returns.
    async fn put(&self, key: &str, parts: &mut dyn Parts) -> Result<(), StoreError>;

    /// As [`Backend::put`], for a small object that other brokers may write at the same time. One of them wins.
    async fn put_shared(&self, key: &str, mut content: Bytes, _broker: NodeId) -> Result<(), StoreError> {
        self.put(key, &mut content).await
    }

    /// Removes the objects, if they exist, and anything that unfinished uploads of these objects have left.
    async fn delete(&self, keys: Vec<String>) -> Result<(), StoreError>;
}

/// The content of an object. All parts but the last have the same size, which some stores require.
#[async_trait]
pub(crate) trait Parts: Send {
    /// Returns the next part, and whether it is the last.
    async fn next(&mut self) -> Result<(Bytes, bool), StoreError>;
}

#[async_trait]
impl Parts for Bytes {
    async fn next(&mut self) -> Result<(Bytes, bool), StoreError> {
        Ok((std::mem::take(self), true))
    }
}
