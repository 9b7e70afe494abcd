//! The text format of Prometheus, version 0.0.4.

use std::fmt::Write as _;

use crate::{Kind, Metric, Naming, QUANTILES, Summary};

/// A page is kept in pieces of about this size. One long string would be copied whenever it grows, and could be freed
/// only after its last byte has been sent.
const PIECE_BYTES: usize = 60 << 10;

/// The text of a response to a Prometheus scrape.
#[derive(Debug, Default)]
pub struct Page {
    naming: Naming,
    full_pieces: Vec<String>,
    /// The piece that is being written.
    text: String,
}

/// All values of one metric. They are written consecutively, because the format does not allow other metrics between
/// them.
#[derive(Debug)]
pub struct Family<'a> {
    page: &'a mut Page,
    name: String,
    kind: Kind,
    help: &'static str,
    has_header: bool,
}

/// Labels, as name-value pairs.
type Labels<'a> = &'a [(&'a str, &'a str)];

impl Page {
    /// Starts a page that uses this metric naming scheme.
    pub fn new(naming: Naming) -> Self {
        Self { naming, ..Self::default() }
    }

    /// See [`Naming::label`].
    pub fn label(&self, property: &'static str) -> &'static str {
        self.naming.label(property)
    }

    /// Starts a metric family.
    pub fn family(&mut self, metric: &Metric) -> Family<'_> {
        let name = metric.name(self.naming);
        Family { page: self, name, kind: metric.kind, help: metric.help, has_header: false }
    }

    /// Adds the total of a metric over all topics, and starts the family of per-topic series.
    pub fn topic_family(&mut self, metric: &Metric, sum: f64) -> Family<'_> {
        let name = metric.name_by_topic(self.naming);
        let mut family = self.family(metric);
        family.add(&[], sum);
        Family { has_header: family.name == name, name, ..family }
    }

    /// Starts the family of a metric that clients have pushed.
    pub(crate) fn client_family(&mut self, name: &str, kind: Kind) -> Family<'_> {
        Family { page: self, name: name.to_owned(), kind, help: "Pushed by clients (KIP-714).", has_header: false }
    }

    /// Adds a metric with a single value.
    pub fn value(&mut self, metric: &Metric, value: f64) {
        self.family(metric).add(&[], value);
    }

    /// Returns the text in pieces, each of whole lines.
    pub fn into_pieces(mut self) -> Vec<String> {
        self.end_piece();
        self.full_pieces
    }

    /// Returns the text.
    pub fn into_text(self) -> String {
        self.into_pieces().concat()
    }

    fn end_piece(&mut self) {
        // The copy has no spare capacity, and the buffer is used again for the next piece.
        self.full_pieces.push(self.text.clone());
        self.text.clear();
    }
}

impl Family<'_> {
    /// Adds a value.
    pub fn add(&mut self, labels: Labels<'_>, value: f64) {
        self.write_header();
        self.write("", labels, None, value);
    }

    /// Adds a histogram as a Prometheus summary.
    pub fn add_summary(&mut self, labels: Labels<'_>, summary: &Summary) {
        self.write_header();
        for ((quantile, _), value) in QUANTILES.iter().zip(summary.quantiles_ms) {
            self.write("", labels, Some(quantile), value);
        }
        self.write("_sum", labels, None, summary.sum_ms);
        self.write("_count", labels, None, summary.count as f64);
    }

    fn write_header(&mut self) {
        if !std::mem::replace(&mut self.has_header, true) {
            let kind = match self.kind {
                Kind::Counter => "counter",
                Kind::Gauge => "gauge",
                Kind::Summary => "summary",
            };
            // Ignore the result: writing to a string cannot fail.
            let _ = writeln!(self.page.text, "# HELP {0} {1}\n# TYPE {0} {kind}", self.name, self.help);
        }
    }

    fn write(&mut self, suffix: &str, labels: Labels<'_>, quantile: Option<&str>, value: f64) {
        if self.page.text.len() >= PIECE_BYTES {
            self.page.end_piece();
        }
        let text = &mut self.page.text;
        text.push_str(&self.name);
        text.push_str(suffix);
        let mut separator = '{';
        for (name, value) in labels.iter().copied().chain(quantile.map(|quantile| ("quantile", quantile))) {
            text.push(separator);
            text.push_str(name);
            text.push_str("=\"");
            escape(text, value);
            text.push('"');
            separator = ',';
        }
        if separator == ',' {
            text.push('}');
        }
        if value == f64::INFINITY {
            text.push_str(" +Inf\n");
        } else {
            let _ = writeln!(text, " {value}");
        }
    }
}

/// Escapes a label value and appends it to `text`.
fn escape(text: &mut String, value: &str) {
    for character in value.chars() {
        match character {
            '\\' => text.push_str("\\\\"),
            '"' => text.push_str("\\\""),
            '\n' => text.push_str("\\n"),
            other => text.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics;

    #[test]
    fn values_of_a_metric_share_one_header() {
        let mut page = Page::default();
        page.value(&metrics::PARTITION_COUNT, 3.0);
        page.family(&metrics::OFFLINE_LOG_DIRECTORY_COUNT);
        let mut family = page.family(&metrics::BYTES_IN);
        family.add(&[("topic", "a\"b\\c\nd")], 12_345_678_901.0);
        family.add(&[], 0.5);
        let expected = "\
# HELP kafka_server_replicamanager_partitioncount Partitions with a replica on this broker.
# TYPE kafka_server_replicamanager_partitioncount gauge
kafka_server_replicamanager_partitioncount 3
# HELP kafka_server_brokertopicmetrics_bytesin_total Bytes of records from clients.
# TYPE kafka_server_brokertopicmetrics_bytesin_total counter
kafka_server_brokertopicmetrics_bytesin_total{topic=\"a\\\"b\\\\c\\nd\"} 12345678901
kafka_server_brokertopicmetrics_bytesin_total 0.5
";
        assert_eq!(page.into_text(), expected);
    }

    #[test]
    fn the_total_over_all_topics_may_have_its_own_name() {
        let lines = |naming| {
            let mut page = Page::new(naming);
            page.topic_family(&metrics::BYTES_IN, 3.0).add(&[("topic", "a")], 2.0);
            let text = page.into_text().replace("kafka_server_brokertopicmetrics_", "");
            text.lines().filter(|line| !line.starts_with("# HELP")).map(str::to_owned).collect::<Vec<_>>()
        };
        let strimzi = ["# TYPE bytesin_total counter", "bytesin_total 3", "bytesin_total{topic=\"a\"} 2"];
        assert_eq!(lines(Naming::Strimzi), strimzi);
        let bitnami = [
            "# TYPE total_bytesinpersec_count counter",
            "total_bytesinpersec_count 3",
            "# TYPE bytesinpersec_count counter",
            "bytesinpersec_count{topic=\"a\"} 2",
        ];
        assert_eq!(lines(Naming::Bitnami), bitnami);
    }

    #[test]
    fn a_long_page_is_kept_in_pieces() {
        let mut page = Page::default();
        let mut family = page.family(&metrics::BYTES_IN);
        for number in 0..5_000 {
            family.add(&[("topic", "t")], f64::from(number));
        }
        let pieces = page.into_pieces();
        assert!(pieces.iter().all(|piece| piece.len() < PIECE_BYTES + 100));
        let text = pieces.concat();
        let values = text.lines().skip(2).map(|line| line.rsplit_once(' ').unwrap().1.parse::<i32>().unwrap());
        assert!(values.eq(0..5_000));
    }

    #[test]
    fn a_histogram_is_written_as_a_summary() {
        let mut page = Page::default();
        let summary = Summary { count: 2, sum_ms: 3.5, quantiles_ms: [1.0, 2.0, 2.0, 2.0, 2.0, 2.5] };
        page.family(&metrics::TOTAL_TIME_MS).add_summary(&[("request", "Produce")], &summary);
        let text = page.into_text();
        let name = "kafka_network_requestmetrics_totaltimems";
        assert!(text.contains(&format!("# TYPE {name} summary\n")), "{text}");
        assert!(text.contains(&format!("{name}{{request=\"Produce\",quantile=\"0.50\"}} 1\n")), "{text}");
        assert!(text.contains(&format!("{name}_sum{{request=\"Produce\"}} 3.5\n")), "{text}");
        assert!(text.ends_with(&format!("{name}_count{{request=\"Produce\"}} 2\n")), "{text}");
    }
}
