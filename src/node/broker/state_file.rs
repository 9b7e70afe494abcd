//! A small file in which a node keeps something across restarts that it can also run without, such as its audit list.
//!
//! The file is in the directory of the metadata log, where Apache Kafka ignores it. It consists of a CRC-32C and a
//! message. The checksum also covers the cluster id and the node id, so a node never adopts another node's file.

use std::io::{self, ErrorKind};
use std::path::PathBuf;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use config::NodeConfig;
use model::batch::{crc32c, crc32c_append};
use tracing::{error, warn};
use wire::schema::Message;

#[derive(Clone)]
pub struct StateFile {
    dir: PathBuf,
    path: PathBuf,
    /// The checksum of the cluster id and the node id.
    owner: u32,
}

impl StateFile {
    pub fn new(config: &NodeConfig, cluster_id: &str, name: &str) -> Self {
        let dir = PathBuf::from(&config.metadata_log_dir);
        let owner = crc32c(format!("{cluster_id} {}", config.node_id).as_bytes());
        Self { path: dir.join(name), dir, owner }
    }

    /// Returns `None` if the file is missing, unreadable or damaged.
    pub async fn read<T: Message>(&self) -> Option<T> {
        let path = self.path.clone();
        let content = host::task::blocking(move || host::fs::read(path)).await.ok()?;
        match content.and_then(|content| self.decode(content.into())) {
            Ok(message) => Some(message),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => {
                warn!(file = %self.path.display(), %error, "ignoring a file that cannot be read");
                None
            }
        }
    }

    fn decode<T: Message>(&self, mut content: Bytes) -> io::Result<T> {
        let checksum = content.try_get_u32().map_err(io::Error::other)?;
        if checksum != crc32c_append(self.owner, &content) {
            return Err(io::Error::other("it is damaged, or belongs to another node"));
        }
        T::decode_body(&mut content, 0).map_err(io::Error::other)
    }

    /// Replaces the file with what `content` returns, which runs on a thread that may block. Returns false, and leaves
    /// the old file, if that fails.
    pub async fn write<T: Message + 'static>(&self, content: impl FnOnce() -> T + Send + 'static) -> bool {
        let file = self.clone();
        let written = host::task::blocking(move || file.write_blocking(&content())).await;
        match written.map_err(io::Error::other).flatten() {
            Ok(is_written) => is_written,
            Err(error) => {
                error!(file = %self.path.display(), %error, "a file cannot be saved");
                false
            }
        }
    }

    /// Returns false if the disk has no room. The node reports a full disk by itself.
    fn write_blocking(&self, message: &impl Message) -> io::Result<bool> {
        let mut body = BytesMut::new();
        message.encode_body(&mut body, 0).map_err(io::Error::other)?;
        let mut content = Vec::with_capacity(size_of::<u32>() + body.len());
        content.put_u32(crc32c_append(self.owner, &body));
        content.put_slice(&body);
        if storage::space::check_room_for_snapshot(&self.dir, content.len() as u64).is_err() {
            return Ok(false);
        }
        host::fs::write_whole(&self.path, &content)?;
        // The directory may be open to other accounts. If the mode cannot be changed, health already reports that.
        let _ = host::fs::close_to_others(&self.path);
        Ok(true)
    }
}
