//! The metadata log and its snapshots (KIP-630).

use crate::key::keys;
use crate::validator::{any, at_least};

keys! {
    pub(crate) ROWS;
    "metadata.log.max.record.bytes.between.snapshots" Long "20971520" at_least(1), High ReadOnly,
        "A snapshot is written once this many bytes of metadata records have been appended since the last one.";
    "metadata.log.max.snapshot.interval.ms" Long "3600000" at_least(0), High ReadOnly,
        "Time after which a snapshot is written if there are new metadata records; 0 disables these snapshots.";
    "metadata.log.dir" String null any(), High ReadOnly,
        "Directory of the metadata log; the first log directory if it is not set.";
    "metadata.log.segment.bytes" Int "1073741824" at_least(8388608), High ReadOnly,
        "Size at which a segment of the metadata log is rolled.";
    "metadata.log.segment.ms" Long "604800000" any(), High ReadOnly,
        "Age at which a segment of the metadata log is rolled.";
    "metadata.max.retention.bytes" Long "104857600" any(), High ReadOnly,
        "Old metadata segments and snapshots are deleted above this total size. The newest snapshot is kept.";
    "metadata.max.retention.ms" Long "604800000" any(), High ReadOnly,
        "Age at which metadata segments and snapshots are deleted. The newest snapshot is kept.";
    "metadata.max.idle.interval.ms" Int "500" at_least(0), Low ReadOnly,
        "Interval between the no-op records of an idle active controller; 0 disables them.";
    "internal.metadata.log.segment.bytes" Int null any(), Low ReadOnly internal,
        "Segment size of the metadata log, exempt from the usual minimum. For tests.";
    "internal.metadata.max.batch.size.in.bytes" Int "8388608" any(), Low ReadOnly internal,
        "Largest batch in the metadata log. For tests.";
    "internal.metadata.delete.delay.millis" Long "60000" any(), Low ReadOnly internal,
        "Delay before metadata log files that are marked for deletion are removed from disk. For tests.";
}
