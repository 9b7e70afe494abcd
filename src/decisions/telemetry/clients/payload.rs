//! The metrics in a PushTelemetry request: OTLP's `MetricsData` in Protobuf, optionally compressed.
//!
//! Messages are parsed in place, and values beyond the per-client series limit are dropped. A generic Protobuf decoder
//! is not used, because it would allocate every message first. A payload full of empty messages would take a hundred
//! times its size in memory.

use std::borrow::Cow;

use model::batch::Compression;
use model::batch::compression::decompress;
use schemas::ProtobufValue as Value;

use super::{MAX_SERIES, MAX_TEXT, Push};
use crate::Kind;

/// The maximum size of a decompressed payload, as a multiple of `telemetry.max.bytes`.
const MAX_EXPANSION: usize = 10;
/// The maximum total size of a data point's label names and values. Data points that exceed it are dropped.
const MAX_LABEL_BYTES: usize = 600;
/// The maximum number of labels per data point. Data points with more are dropped.
const MAX_LABELS: usize = 16;
/// `AggregationTemporality.DELTA`.
const DELTA: u64 = 1;

/// The name and labels of a metric.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Series {
    /// The name, sanitized for Prometheus.
    pub(super) name: String,
    pub(super) kind: Kind,
    /// The labels, with their names sanitized for Prometheus.
    pub(super) labels: Vec<(String, String)>,
}

/// A value of a metric.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct DataPoint {
    pub(super) series: Series,
    pub(super) value: f64,
    /// True if the value is a delta since the last push.
    pub(super) is_increment: bool,
}

/// The gauges and sums in a payload.
#[derive(Debug, Default)]
pub(super) struct Decoded {
    pub(super) points: Vec<DataPoint>,
    /// The number of data points that exceed the per-client series limit, or that [`read_point`] rejects.
    pub(super) dropped: usize,
}

/// Returns the compression codec with this id.
pub(super) fn codec(id: i8) -> Option<Compression> {
    let codecs = [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
    codecs.get(usize::try_from(id).ok()?).copied()
}

/// Returns the gauges and sums in a payload, up to the per-client series limit; `None` if the payload is malformed.
pub(super) fn decode(push: Push<'_>) -> Option<Decoded> {
    let payload = match codec(push.compression)? {
        Compression::None => Cow::Borrowed(push.metrics),
        codec => Cow::Owned(decompress(codec, push.metrics, push.max_bytes.saturating_mul(MAX_EXPANSION)).ok()?),
    };
    let mut decoded = Decoded::default();
    // Descend through `MetricsData.resource_metrics`, `ResourceMetrics.scope_metrics` and `ScopeMetrics.metrics`.
    for_each_message(&payload, 1, |resource| {
        for_each_message(resource, 2, |scope| for_each_message(scope, 2, |metric| read_metric(metric, &mut decoded)))
    })?;
    Some(decoded)
}

/// Appends the data points of a `Metric` to `decoded`.
fn read_metric(metric: &[u8], decoded: &mut Decoded) -> Option<()> {
    let (mut name, mut gauge, mut sum) = (&[][..], None, None);
    for_each_field(metric, |field| {
        match field {
            (1, Value::Bytes(bytes)) => name = bytes,
            (5, Value::Bytes(bytes)) => gauge = Some(bytes),
            (7, Value::Bytes(bytes)) => sum = Some(bytes),
            _ => {}
        }
        Some(())
    })?;
    let (mut is_monotonic, mut is_increment) = (false, false);
    for_each_field(sum.unwrap_or_default(), |field| {
        match field {
            (2, Value::Number(temporality)) => is_increment = temporality == DELTA,
            (3, Value::Number(flag)) => is_monotonic = flag != 0,
            _ => {}
        }
        Some(())
    })?;
    let kind = if is_monotonic { Kind::Counter } else { Kind::Gauge };
    let name = String::from_utf8_lossy(name);
    // Add the prefix `client_` unless the name starts with `org.apache.kafka.`, so that a client cannot spoof broker
    // metrics.
    let prefix = if name.starts_with("org.apache.kafka.") { "" } else { "client_" };
    let suffix = if kind == Kind::Counter && !name.ends_with("total") { "_total" } else { "" };
    let name = format!("{prefix}{}{suffix}", prometheus_name(&name));
    for_each_message(gauge.or(sum).unwrap_or_default(), 1, |point| {
        if decoded.points.len() < MAX_SERIES
            && let Some((labels, value)) = read_point(point)?
        {
            let series = Series { name: name.clone(), kind, labels };
            decoded.points.push(DataPoint { series, value, is_increment });
        } else {
            decoded.dropped += 1;
        }
        Some(())
    })
}

type Labels = Vec<(String, String)>;

/// Returns the labels and the value of a `NumberDataPoint`. Returns `None` if it is malformed, and `Some(None)` if it
/// has no value, or if its labels are too many or too large.
fn read_point(point: &[u8]) -> Option<Option<(Labels, f64)>> {
    let (mut value, mut labels, mut count) = (None, Labels::new(), 0);
    for_each_field(point, |field| {
        match field {
            (4, Value::Number(bits)) => value = Some(f64::from_bits(bits)),
            (6, Value::Number(bits)) => value = Some(bits.cast_signed() as f64),
            (7, Value::Bytes(attribute)) => {
                count += 1;
                if count <= MAX_LABELS {
                    labels.push(read_attribute(attribute)?);
                }
            }
            _ => {}
        }
        Some(())
    })?;
    // Drop unnamed labels and those that the broker adds itself: an empty or duplicate label name would make the whole
    // Prometheus scrape fail.
    labels.retain(|(name, _)| !["", "client_id", "client_instance_id"].contains(&name.as_str()));
    // Also drop the label names that Prometheus reserves, such as `__name__`, which holds the metric name.
    labels.retain(|(name, _)| !name.starts_with("__"));
    labels.sort();
    labels.dedup_by(|a, b| a.0 == b.0);
    let bytes: usize = labels.iter().map(|(name, text)| name.len() + text.len()).sum();
    Some(value.filter(|_| count <= MAX_LABELS && bytes <= MAX_LABEL_BYTES).map(|value| (labels, value)))
}

/// Returns the name and the value of a `KeyValue`.
fn read_attribute(attribute: &[u8]) -> Option<(String, String)> {
    let (mut name, mut text) = (String::new(), String::new());
    for_each_field(attribute, |field| {
        match field {
            (1, Value::Bytes(key)) => name = prometheus_name(&String::from_utf8_lossy(key)),
            (2, Value::Bytes(any)) => for_each_field(any, |field| {
                match field {
                    (1, Value::Bytes(string)) => {
                        text = model::cut(&String::from_utf8_lossy(string), MAX_TEXT).to_owned();
                    }
                    (2, Value::Number(flag)) => text = (flag != 0).to_string(),
                    (3, Value::Number(number)) => text = number.cast_signed().to_string(),
                    (4, Value::Number(bits)) => text = f64::from_bits(bits).to_string(),
                    _ => {}
                }
                Some(())
            })?,
            _ => {}
        }
        Some(())
    })?;
    Some((name, text))
}

/// Sanitizes a name for Prometheus: truncates it, and replaces invalid characters with `_`.
fn prometheus_name(name: &str) -> String {
    let allowed = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
    let name: String = name.chars().take(MAX_TEXT).map(allowed).collect();
    if name.starts_with(|c: char| c.is_ascii_digit()) { format!("_{name}") } else { name }
}

/// Calls `visit` for each nested message that has this field number. Returns `None` on malformed input.
fn for_each_message<'a>(message: &'a [u8], number: u32, mut visit: impl FnMut(&'a [u8]) -> Option<()>) -> Option<()> {
    for_each_field(message, |field| match field {
        (found, Value::Bytes(inner)) if found == number => visit(inner),
        _ => Some(()),
    })
}

/// Calls `visit` with the number and value of each field of a message. Returns `None` if the message is malformed.
fn for_each_field<'a>(mut message: &'a [u8], mut visit: impl FnMut((u32, Value<'a>)) -> Option<()>) -> Option<()> {
    while !message.is_empty() {
        visit(schemas::protobuf_field(&mut message)?)?;
    }
    Some(())
}
