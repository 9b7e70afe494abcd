//! What has happened in a world, as a hash and optionally as text.

#[derive(Debug, Default)]
pub(super) struct Trace {
    pub(super) hash: u64,
    pub(super) events: Option<Vec<String>>,
}

impl Trace {
    pub(super) fn add(&mut self, now: u64, machine: &str, what: &str, number: u64, bytes: &[u8]) {
        let checksum = |bytes: &[u8]| u64::from(crc32c::crc32c(bytes));
        let content = checksum(bytes);
        for part in [now, checksum(machine.as_bytes()), checksum(what.as_bytes()), number, content] {
            self.hash = (self.hash.rotate_left(23) ^ part).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        }
        if let Some(events) = &mut self.events {
            let content = if bytes.is_empty() { String::new() } else { format!(" {}:{content:08x}", bytes.len()) };
            events.push(format!("{now} {machine} {what} {number}{content}"));
        }
    }
}
