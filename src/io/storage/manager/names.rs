//! Directory names of partitions (`LocalLog.parseTopicPartitionName`).

use model::{PartitionIndex, TopicName, TopicPartition};

const DELETED: &str = "-delete";
const STRAY: &str = "-stray";
const FUTURE: &str = "-future";
/// Maximum length of a file name.
const MAX_NAME_LENGTH: usize = 255;

/// The kind of a subdirectory of a log directory, as indicated by its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DirKind {
    /// The current log of a partition.
    Current(TopicPartition),
    /// A deleted log, to be removed.
    Deleted,
    /// A log that the metadata did not assign to this broker. Only the operator removes it.
    Stray,
    /// A future log (KIP-113).
    Future(TopicPartition),
    /// Not a log, such as `lost+found`.
    Foreign,
}

/// Parses the name of a directory.
pub(crate) fn parse(name: &str) -> DirKind {
    for suffix in [DELETED, STRAY, FUTURE] {
        // Accept the suffix only in a name of the form `TOPIC-PARTITION.ID-SUFFIX`.
        let at = name.strip_suffix(suffix).and_then(|rest| partition(rest.rsplit_once('.')?.0));
        match at {
            None => {}
            Some(_) if suffix == DELETED => return DirKind::Deleted,
            Some(_) if suffix == STRAY => return DirKind::Stray,
            Some(at) => return DirKind::Future(at),
        }
    }
    partition(name).map_or(DirKind::Foreign, DirKind::Current)
}

/// Returns true if a broker would take a folder of this name for a log, and so load, rename or delete it.
pub fn is_log_name(name: &str) -> bool {
    matches!(parse(name), DirKind::Current(_) | DirKind::Future(_) | DirKind::Deleted)
}

/// Returns the partition in the name of a deleted or stray log.
pub(super) fn given_up(name: &str) -> Option<TopicPartition> {
    let rest = name.strip_suffix(DELETED).or(name.strip_suffix(STRAY))?;
    partition(rest.rsplit_once('.')?.0)
}

fn partition(name: &str) -> Option<TopicPartition> {
    let (topic, index) = name.rsplit_once('-')?;
    let digits = !index.is_empty() && index.bytes().all(|b| b.is_ascii_digit());
    let index: i32 = index.parse().ok().filter(|_| digits)?;
    TopicName::check(topic).ok()?;
    Some(TopicPartition { topic: topic.into(), partition: PartitionIndex(index) })
}

/// Returns a directory name for a deleted log.
pub(super) fn deleted(at: &TopicPartition) -> String {
    unique(at, DELETED)
}

/// Returns a directory name for a stray log.
pub(super) fn stray(at: &TopicPartition) -> String {
    unique(at, STRAY)
}

/// Returns a directory name for a future log. The topic name is never shortened, because `parse` must recover it. The
/// result may therefore be too long: see [`is_too_long_to_move`].
pub(super) fn future_log(at: &TopicPartition) -> String {
    format!("{at}.{}{FUTURE}", host::random::uuid().0.simple())
}

/// Returns whether a partition's name is too long for a future log (KAFKA-4893).
pub fn is_too_long_to_move(at: &TopicPartition) -> bool {
    const ID: usize = 32;
    at.to_string().len() + 1 + ID + FUTURE.len() > MAX_NAME_LENGTH
}

/// Returns a unique directory name. The topic name is shortened if necessary.
fn unique(at: &TopicPartition, suffix: &str) -> String {
    let id = host::random::uuid().0.simple();
    let end = format!("-{}.{id}{suffix}", at.partition);
    let room = MAX_NAME_LENGTH.saturating_sub(end.len());
    let topic = at.topic.get(..room).unwrap_or(&at.topic);
    format!("{topic}{end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_names_are_parsed() {
        let current = |topic: &str, index| DirKind::Current(TopicPartition::new(topic, index));
        for (name, expected) in [
            ("foo-0", current("foo", 0)),
            ("a-b.c_d-12", current("a-b.c_d", 12)),
            ("my-delete-3", current("my-delete", 3)),
            ("foo-0.6a1c3b6f45e84d1d8a5d7f4d7f3b2a10-delete", DirKind::Deleted),
            ("foo-0.6a1c3b6f45e84d1d8a5d7f4d7f3b2a10-stray", DirKind::Stray),
            ("foo-0.6a1c3b6f45e84d1d8a5d7f4d7f3b2a10-future", DirKind::Future(TopicPartition::new("foo", 0))),
            ("lost+found", DirKind::Foreign),
            ("foo-", DirKind::Foreign),
            ("foo-+1", DirKind::Foreign),
            ("-0", DirKind::Foreign),
        ] {
            assert_eq!(parse(name), expected, "{name}");
        }
    }

    #[test]
    fn new_directory_names_are_short_enough_and_unique() {
        let at = TopicPartition::new("t".repeat(249).as_str(), 123);
        let name = deleted(&at);
        assert_eq!(name.len(), 255);
        assert_ne!(name, deleted(&at));
        assert_eq!((parse(&name), parse(&stray(&at))), (DirKind::Deleted, DirKind::Stray));
        let longest = TopicPartition::new("t".repeat(211).as_str(), 123);
        assert_eq!((future_log(&longest).len(), is_too_long_to_move(&longest)), (255, false));
        assert_eq!(parse(&future_log(&longest)), DirKind::Future(longest));
        assert!(is_too_long_to_move(&TopicPartition::new("t".repeat(212).as_str(), 123)));
    }
}
