//! Searches the output of Kafka's `DumpLogSegments` for reports of faulty logs. The tool's exit status does not reveal
//! these faults.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Result, bail};

/// The tool's main class.
pub const MAIN: &str = "org.apache.kafka.tools.DumpLogSegments";

const FAULTS: &[&str] = &[
    "Mismatches in",
    "mismatch",
    "out of order",
    "are not found in",
    "invalid bytes",
    "xception",
    "isvalid: false",
    "Could not",
    "could not",
    "Ignoring unknown file",
    "corrupt",
];

/// Partitions (`TOPIC-PARTITION`) that were compacted, each with the offset below which records may be missing.
#[derive(Clone, Debug, Default)]
pub struct Compacted(BTreeMap<String, i64>);

impl Compacted {
    /// Reads the `cleaner-offset-checkpoint` of these log directories.
    ///
    /// # Errors
    /// A checkpoint is malformed.
    pub fn of<'a>(log_dirs: impl IntoIterator<Item = &'a Path>) -> Result<Self> {
        let mut all = BTreeMap::new();
        for dir in log_dirs {
            all.extend(cleaner_offsets(dir)?);
        }
        Ok(Self(all))
    }

    /// Marks all partitions of a topic as fully compacted, so that any offset gap is accepted. Use this after killing a
    /// broker, because the cleaner may have compacted past its last checkpoint.
    #[must_use]
    pub fn and(mut self, topic: &str, partitions: i32) -> Self {
        self.0.extend((0..partitions).map(|n| (format!("{topic}-{n}"), i64::MAX)));
        self
    }

    fn may_have_gap(&self, file: &str, before_gap: i64) -> bool {
        let partition = Path::new(file).parent().and_then(Path::file_name).map(|name| name.to_string_lossy());
        partition.and_then(|name| self.0.get(name.as_ref()).copied()).is_some_and(|end| before_gap < end)
    }
}

/// Returns the first dirty offset of each partition in the log directory's `cleaner-offset-checkpoint`.
///
/// # Errors
/// The file is malformed.
pub fn cleaner_offsets(log_dir: &Path) -> Result<BTreeMap<String, i64>> {
    let text = match std::fs::read_to_string(log_dir.join("cleaner-offset-checkpoint")) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(BTreeMap::new()),
        text => text?,
    };
    let mut offsets = BTreeMap::new();
    for line in text.lines().skip(2) {
        let fields: Vec<&str> = line.split(' ').collect();
        let [topic, partition, offset] = fields.as_slice() else { bail!("bad cleaner checkpoint line {line:?}") };
        offsets.insert(format!("{topic}-{partition}"), offset.parse()?);
    }
    Ok(offsets)
}

/// Returns the lines of the tool's output that report a fault.
pub fn faults<'a>(output: &'a str, compacted: &Compacted) -> Vec<&'a str> {
    let (mut faults, mut file) = (Vec::new(), "");
    for line in output.lines() {
        if let Some(name) = line.strip_prefix("Non-consecutive offsets in ") {
            file = name.trim();
        } else if let Some((before_gap, _)) = line.split_once(" is followed by ") {
            // Ignore a gap after offset -1: the tool reports such a gap for every segment of a log except the first.
            let before_gap = before_gap.trim().parse().unwrap_or(i64::MAX);
            if before_gap != -1 && !compacted.may_have_gap(file, before_gap) {
                faults.push(line);
            }
        } else if FAULTS.iter().any(|fault| line.contains(fault)) {
            faults.push(line);
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_gap_is_a_fault_unless_the_range_was_compacted() {
        let output = "Non-consecutive offsets in /data/raw-1/00000000000000156131.log\n  -1 is followed by 156131\n\
            \x20 156140 is followed by 156142\nNon-consecutive offsets in /data/raw-10/00000000000000000000.log\n\
            \x20 7 is followed by 9\nMismatches in :/data/raw-1/00000000000000156131.index\n| offset: 7 isvalid: false";
        let found =
            |compacted: &Compacted| faults(output, compacted).iter().map(|line| line.trim()).collect::<Vec<_>>();
        let always = ["Mismatches in :/data/raw-1/00000000000000156131.index", "| offset: 7 isvalid: false"];
        let gaps = ["156140 is followed by 156142", "7 is followed by 9"];
        assert_eq!(found(&Compacted::default()), [&gaps[..], &always].concat());
        assert_eq!(found(&Compacted::default().and("raw", 2)), [&gaps[1..], &always].concat());
        let upto = |end| Compacted(BTreeMap::from([("raw-1".to_owned(), end)]));
        assert_eq!(found(&upto(156_141)), [&gaps[1..], &always].concat());
        assert_eq!(found(&upto(156_140)), [&gaps[..], &always].concat(), "a gap in the dirty range should be a fault");
    }

    #[test]
    fn the_checkpoint_is_parsed() {
        let dir = tempfile::tempdir().unwrap();
        assert!(cleaner_offsets(dir.path()).unwrap().is_empty());
        let file = dir.path().join("cleaner-offset-checkpoint");
        std::fs::write(&file, "0\n2\na 0 17\nb.c-d 11 4\n").unwrap();
        assert_eq!(cleaner_offsets(dir.path()).unwrap(), BTreeMap::from([("a-0".into(), 17), ("b.c-d-11".into(), 4)]));
        std::fs::write(&file, "0\n1\na 0\n").unwrap();
        assert!(cleaner_offsets(dir.path()).is_err());
    }
}
