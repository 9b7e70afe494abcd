//! Writes, verifies and reads the files of records in a backup. A file is open only while it is used, so a topic may
//! have any number of partitions.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions, Permissions};
use std::io::{self, Read as _, Write as _};
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use client::consumer::Fetched;
use model::TopicPartition;
use model::batch::{Batch, BatchError, Batches, crc32c_append};

use super::batches::{self, MAX_REBUILT_BYTES, WAS_UNCOMPRESSED};
use super::manifest::{StoredPartition, StoredTopic};
use super::range::{Selection, Times};
use crate::frame::error::ToolError;

const TOPICS: &str = "topics";

fn topic_dir(dir: &Path, topic: &str) -> PathBuf {
    dir.join(TOPICS).join(topic)
}

fn file_path(topic_dir: &Path, partition: i32) -> PathBuf {
    topic_dir.join(format!("{partition}.log"))
}

pub fn unwritable(dir: &Path, error: &io::Error) -> ToolError {
    ToolError::Output(format!("the backup in {} cannot be written: {error}", dir.display()))
}

/// Checks that a backup in `dir` would replace nothing.
pub fn check_unused(dir: &Path) -> Result<(), ToolError> {
    let is_used = match std::fs::read_dir(dir) {
        Ok(mut entries) => entries.next().is_some() || host::fs::is_shared(dir),
        Err(error) if error.kind() == io::ErrorKind::NotFound => false,
        Err(error) => return Err(ToolError::file(dir, error)),
    };
    if is_used {
        return Err(ToolError::file(dir, "it is in use: name a new folder, or an empty one"));
    }
    Ok(())
}

/// Creates the folder of a backup, which only its owner can enter.
pub fn create(dir: &Path) -> io::Result<()> {
    host::fs::create_dir_all_durably(dir)?;
    std::fs::set_permissions(dir, Permissions::from_mode(0o700))?;
    if host::fs::is_open_to_others(dir) {
        return Err(io::Error::other("its file system cannot close it to other accounts"));
    }
    host::fs::create_dir_all_durably(dir.join(TOPICS))
}

/// Writes the files of one topic.
pub struct TopicFiles {
    dir: PathBuf,
    times: Times,
    partitions: Vec<StoredPartition>,
}

impl TopicFiles {
    /// Creates an empty file for each partition. `selection` must have all partitions of the topic.
    pub fn create(dir: &Path, topic: &str, selection: &Selection) -> io::Result<Self> {
        let dir = topic_dir(dir, topic);
        host::fs::create_dir_all_durably(&dir)?;
        let mut partitions = Vec::new();
        for (index, range) in &selection.offsets {
            OpenOptions::new().write(true).create_new(true).mode(0o600).open(file_path(&dir, *index))?;
            partitions.push(StoredPartition {
                start_offset: range.start,
                end_offset: range.end,
                ..StoredPartition::default()
            });
        }
        Ok(Self { dir, times: selection.times, partitions })
    }

    pub fn append(&mut self, fetched: &Fetched) -> Result<(), ToolError> {
        let index = fetched.partition.partition.0;
        let stored = &mut self.partitions[index as usize];
        for batch in fetched.batches()? {
            stored.log_bytes += batch.len() as u64;
            // Retention goes by the newest record of a segment, so it cannot delete a batch before its newest record.
            let timestamp = batch.max_timestamp().0;
            if batch.count() > 0 && timestamp >= self.times.from.unwrap_or(0) {
                stored.oldest_timestamp_ms = Some(stored.oldest_timestamp_ms.map_or(timestamp, |it| it.min(timestamp)));
            }
        }
        let bytes = batches::for_backup(fetched, self.times)?.concat();
        stored.records += Batches::new(&bytes).flatten().map(|batch| batch.count() as u64).sum::<u64>();
        stored.bytes += bytes.len() as u64;
        stored.crc32c = crc32c_append(stored.crc32c, &bytes);
        let file = OpenOptions::new().append(true).open(file_path(&self.dir, index));
        file.and_then(|mut file| file.write_all(&bytes)).map_err(|error| unwritable(&self.dir, &error))
    }

    /// Syncs the files, and returns their entries for the manifest.
    pub fn finish(self) -> io::Result<Vec<StoredPartition>> {
        for index in 0..self.partitions.len() {
            File::open(file_path(&self.dir, index as i32))?.sync_all()?;
        }
        host::fs::sync_dir(&self.dir)?;
        Ok(self.partitions)
    }
}

/// Reads all files of a topic, and compares them with the manifest.
pub fn verify(dir: &Path, topic: &StoredTopic) -> Result<(), ToolError> {
    let mut buffer = vec![0; 1 << 20];
    for (index, stored) in (0..).zip(&topic.partitions) {
        let path = file_path(&topic_dir(dir, &topic.outline.name), index);
        let unreadable = |error: io::Error| ToolError::file(&path, format!("the backup is incomplete: {error}"));
        let mut file = File::open(&path).map_err(unreadable)?;
        let length = file.metadata().map_err(unreadable)?.len();
        if length != stored.bytes {
            let reason = format!("the backup is damaged: this file has {length} bytes instead of {}", stored.bytes);
            return Err(ToolError::file(&path, reason));
        }
        let mut crc32c = 0;
        while let count @ 1.. = file.read(&mut buffer).map_err(unreadable)? {
            crc32c = crc32c_append(crc32c, &buffer[..count]);
        }
        if crc32c != stored.crc32c {
            return Err(ToolError::file(&path, "the backup is damaged: this file does not match its checksum"));
        }
    }
    Ok(())
}

/// Reads the files of a topic in turns, so that all leaders of the target have work.
pub struct Cursors {
    cursors: VecDeque<Cursor>,
    chunk_bytes: u64,
}

struct Cursor {
    partition: TopicPartition,
    path: PathBuf,
    offsets: Range<i64>,
    /// The bytes of the file that are left to read.
    left: Range<u64>,
}

impl Cursors {
    pub fn new(dir: &Path, topic: &StoredTopic, selection: &Selection, chunk_bytes: u64) -> Self {
        let name = topic.outline.name.as_str();
        let mut cursors = VecDeque::new();
        for (index, offsets) in &selection.offsets {
            let bytes = topic.partitions[*index as usize].bytes;
            if bytes > 0 && !offsets.is_empty() {
                let partition = TopicPartition::new(name, *index);
                let path = file_path(&topic_dir(dir, name), *index);
                cursors.push_back(Cursor { partition, path, offsets: offsets.clone(), left: 0..bytes });
            }
        }
        Self { cursors, chunk_bytes }
    }

    /// Returns the next batches of some partition, or `None` at the end.
    pub fn next(&mut self) -> Result<Option<Fetched>, ToolError> {
        let Some(mut cursor) = self.cursors.pop_front() else { return Ok(None) };
        let records = cursor.read(self.chunk_bytes).map_err(|error| ToolError::file(&cursor.path, error))?;
        let partition = cursor.partition.clone();
        let fetched = Fetched { partition, range: cursor.offsets.clone(), records, aborted: Vec::new() };
        if !cursor.left.is_empty() {
            self.cursors.push_back(cursor);
        }
        Ok(Some(fetched))
    }
}

impl Cursor {
    /// Reads whole batches, at least one, that will take about `chunk_bytes` in the target.
    fn read(&mut self, chunk_bytes: u64) -> io::Result<Bytes> {
        let file = File::open(&self.path)?;
        let available = self.left.end - self.left.start;
        let mut bytes = vec![0; chunk_bytes.min(available) as usize];
        loop {
            file.read_exact_at(&mut bytes, self.left.start)?;
            match Batch::first(&bytes) {
                Ok(_) => break,
                Err(BatchError::Truncated) if (bytes.len() as u64) < available => {
                    bytes.resize(available.min(bytes.len() as u64 * 2) as usize, 0);
                }
                Err(error) => return Err(io::Error::other(error)),
            }
        }
        let mut length = 0;
        let mut restored_bytes = 0;
        let mut has_ended = false;
        for batch in Batches::new(&bytes).map_while(Result::ok) {
            length += batch.len();
            // A batch that the backup has compressed may grow a thousandfold.
            restored_bytes += if batch.leader_epoch() == WAS_UNCOMPRESSED { MAX_REBUILT_BYTES } else { batch.len() };
            has_ended = batch.next_offset().0 >= self.offsets.end;
            if has_ended || restored_bytes as u64 >= chunk_bytes {
                break;
            }
        }
        self.left.start = if has_ended { self.left.end } else { self.left.start + length as u64 };
        bytes.truncate(length);
        Ok(bytes.into())
    }
}
