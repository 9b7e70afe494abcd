//! The object `ottla-counter-ID`, which holds a decimal number. A cluster keeps raising it, and so shows its clones
//! that the store is in use. The id is that of the cluster's mark.

use bytes::Bytes;
use host::task::compiled_once;
use model::NodeId;

use crate::{RemoteStore, StoreError};

impl RemoteStore {
    /// Reads the counter with this id; `None` if the store has none, or an empty one.
    ///
    /// # Errors
    /// The store failed, or the object holds no number.
    #[compiled_once]
    pub async fn counter(&self, id: &str) -> Result<Option<u64>, StoreError> {
        let key = self.counter_key(id);
        let Some(bytes) = self.look_up(&key, None, None).await? else { return Ok(None) };
        // In a folder, the rename of a write that has timed out can publish the next write's file while that is empty.
        if bytes.is_empty() {
            return Ok(None);
        }
        match String::from_utf8_lossy(&bytes).trim().parse() {
            Ok(value) => Ok(Some(value)),
            Err(_) => Err(self.masked(StoreError::corrupt(&key, "it holds no number; delete it"))),
        }
    }

    /// Writes the counter with this id. Several brokers may do so at once, but each only with one call at a time.
    ///
    /// # Errors
    /// The store failed. The value may still be written later.
    #[compiled_once]
    pub async fn set_counter(&self, id: &str, value: u64, broker: NodeId) -> Result<(), StoreError> {
        let text = Bytes::from(format!("{value}\n"));
        self.0.backend.put_shared(&self.counter_key(id), text, broker).await.map_err(|error| self.masked(error))
    }

    fn counter_key(&self, id: &str) -> String {
        format!("{}ottla-counter-{id}", self.0.config.prefix)
    }
}
