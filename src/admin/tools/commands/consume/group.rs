//! `ottla consume --group` and `ottla consume --share`.

use client::ClientError;
use client::consumer::{GroupConsumer, ShareConsumer};
use model::ErrorCode;

use super::printer::Printer;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, note};

/// A member of either kind of group.
pub enum Consumer {
    Group(Box<GroupConsumer>),
    Share(Box<ShareConsumer>),
}

impl Consumer {
    async fn consume(&mut self, max_records: u64, printer: &mut Printer) -> Result<(), ToolError> {
        match self {
            Self::Group(consumer) => consumer.consume(max_records, printer).await,
            Self::Share(consumer) => consumer.consume(max_records, printer).await,
        }
    }

    async fn leave(&mut self) -> Result<(), ClientError> {
        match self {
            Self::Group(consumer) => consumer.leave().await,
            Self::Share(consumer) => consumer.leave().await,
        }
    }

    /// Says what is left undone if [`Consumer::leave`] is interrupted.
    fn interruption(&self) -> &'static str {
        match self {
            Self::Group(_) => "interrupted before the offsets were committed",
            Self::Share(_) => "interrupted before the last records were acknowledged",
        }
    }

    /// Replaces an UNSUPPORTED_VERSION error with one that says which brokers `--group` or `--share` needs. This error
    /// always means that the broker lacks the group's heartbeat API, because a broker that has that API also supports
    /// all other requests of a consumer.
    fn explain(&self, error: ToolError) -> ToolError {
        if !error.is(ErrorCode::UnsupportedVersion) {
            return error;
        }
        let message = match self {
            Self::Group(_) => "--group needs brokers with the consumer protocol (KIP-848), such as Apache Kafka 4.0",
            Self::Share(_) => "--share needs a cluster with the feature share.version, such as Apache Kafka 4.2",
        };
        ToolError::kafka(ErrorCode::UnsupportedVersion, message)
    }
}

/// Tells the user that an acknowledgement of a share consumer has failed.
pub fn note_unacknowledged(error: &ClientError) {
    note(format!("warning: some printed records were not acknowledged, and may be delivered again: {error}"));
}

/// Runs until `max_records` records have been printed, stdout is closed, or a signal arrives. Then commits the offsets
/// or acknowledges the records, and leaves the group. A signal during this cleanup aborts it.
///
/// # Errors
/// The group or a partition cannot be read, or the last progress cannot be stored.
pub async fn run(mut consumer: Consumer, max_records: u64, mut printer: Printer) -> Result<Report, ToolError> {
    let mut stop = crate::frame::report::interruption::take_over();
    let consumed = tokio::select! {
        biased;
        _ = stop.requested() => Ok(()),
        consumed = consumer.consume(max_records, &mut printer) => consumed,
    };
    let interruption = consumer.interruption();
    let left = tokio::select! {
        biased;
        _ = stop.requested() => Err(ToolError::Connection(interruption.to_owned())),
        left = consumer.leave() => left.map_err(ToolError::from),
    };
    consumed.and(left).map(|()| printer.report()).map_err(|error| consumer.explain(error))
}
