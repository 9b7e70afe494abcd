//! What the headers of a dead letter say about the record that failed.

use tools::queries::FoundRecord;

use super::one::Place;

/// The header with the original topic in the dead letters of share groups (KIP-1191).
const SHARE_TOPIC: &str = "__dlq.errors.topic";
/// The header with the original topic in Spring's dead letters. Spring encodes the numbers in its headers in binary.
const SPRING_TOPIC: &str = "kafka_dlt-original-topic";
/// How share groups, Kafka Connect, Kafka Streams and Spring name the headers of their dead letters. Each pair is the
/// header that names the original topic, and the prefix of all headers that describe the failure.
const CONVENTIONS: [(&str, &str); 4] = [
    (SHARE_TOPIC, "__dlq.errors."),
    ("__connect.errors.topic", "__connect.errors."),
    ("__streams.errors.topic", "__streams.errors."),
    (SPRING_TOPIC, "kafka_dlt-"),
];

/// Returns the topic in which the record failed; `None` if it is no dead letter.
pub fn topic(record: &FoundRecord) -> Option<&str> {
    CONVENTIONS.iter().find_map(|(name, _)| header(record, name))
}

/// Returns the partition in which the record failed.
pub fn partition(letter: &FoundRecord) -> Option<i32> {
    let (name, _) = CONVENTIONS.iter().find(|(name, _)| header(letter, name).is_some())?;
    let number = name.replace("topic", "partition");
    if *name == SPRING_TOPIC {
        return Some(i32::from_be_bytes(bytes(letter, &number)?.try_into().ok()?));
    }
    header(letter, &number)?.parse().ok()
}

/// Returns the location of the original record, if this is a share group's dead letter.
pub fn original(letter: &FoundRecord) -> Option<Place<'_>> {
    Some(Place {
        topic: header(letter, SHARE_TOPIC)?,
        partition: header(letter, "__dlq.errors.partition")?.parse().ok()?,
        offset: header(letter, "__dlq.errors.offset")?.parse().ok()?,
    })
}

/// Returns true for a share group's dead letter that only points to its record.
pub fn lacks_copy(record: &FoundRecord) -> bool {
    record.key.is_none() && record.value.is_none() && header(record, SHARE_TOPIC).is_some()
}

/// Removes the headers that describe the failure.
pub fn unwrapped(mut letter: FoundRecord) -> FoundRecord {
    let before = letter.headers.len();
    letter.headers.retain(|header| !CONVENTIONS.iter().any(|(_, prefix)| header.name.starts_with(prefix.as_bytes())));
    letter.header_count -= before - letter.headers.len();
    letter
}

fn header<'a>(record: &'a FoundRecord, name: &str) -> Option<&'a str> {
    std::str::from_utf8(bytes(record, name)?).ok()
}

fn bytes<'a>(record: &'a FoundRecord, name: &str) -> Option<&'a [u8]> {
    record.headers.iter().find(|header| header.name == name)?.value.as_deref()
}
