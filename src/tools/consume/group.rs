//! `ottla consume --group`.

use client::consumer::{ConsumedRecord, GroupConsumer, Sink};
use host::signals::Stop;
use model::ErrorCode;

use super::format::Format;
use crate::error::ToolError;
use crate::report::{Report, write_stdout};

/// Runs until `max_records` records have been printed, stdout is closed, or a signal arrives. Then commits the offsets
/// and leaves the group. A signal during this cleanup aborts it.
///
/// # Errors
/// The group or a partition cannot be read, or the last offsets cannot be committed.
pub async fn run(mut consumer: GroupConsumer, max_records: u64, format: &Format) -> Result<Report, ToolError> {
    let mut stop =
        Stop::listen().map_err(|error| ToolError::Usage(format!("cannot install signal handlers: {error}")))?;
    let mut printer = Printer { format, out: Vec::new() };
    let consumed = tokio::select! {
        biased;
        _ = stop.requested() => Ok(()),
        consumed = consumer.consume(max_records, &mut printer) => consumed,
    };
    let left = tokio::select! {
        biased;
        _ = stop.requested() => Err(ToolError::Connection("interrupted before the offsets were committed".to_owned())),
        left = consumer.leave() => left.map_err(ToolError::from),
    };
    consumed.and(left).map(|()| format.report()).map_err(explain)
}

/// Prints records to stdout.
struct Printer<'a> {
    format: &'a Format,
    out: Vec<u8>,
}

impl Sink for Printer<'_> {
    type Error = ToolError;

    fn write(&mut self, record: ConsumedRecord<'_>) {
        self.format.write(record, &mut self.out);
    }

    fn flush(&mut self) -> Result<bool, ToolError> {
        let is_open = write_stdout(&self.out)?;
        self.out.clear();
        Ok(is_open)
    }
}

/// A broker that serves ConsumerGroupHeartbeat serves all other requests of a consumer.
fn explain(error: ToolError) -> ToolError {
    if !error.is(ErrorCode::UnsupportedVersion) {
        return error;
    }
    let message = "--group needs brokers with the consumer protocol (KIP-848), such as Apache Kafka 4.0";
    ToolError::kafka(ErrorCode::UnsupportedVersion, message)
}
