//! A client metrics subscription (`ClientMetricsConfigs`, KIP-714).

use crate::key::keys;
use crate::validator::{any, list};

keys! {
    pub(crate) ROWS;
    "metrics" List "" list(), Medium Resource,
        "Name prefixes of the metrics that clients should push, comma separated; * selects all metrics.";
    "interval.ms" Int "300000" any(), Medium Resource,
        "Interval at which clients push their metrics, from 100 to 3600000.";
    "match" List "" list(), Medium Resource,
        "Clients that the subscription applies to, as comma-separated attribute=regex entries. All entries must match; \
         an empty list matches all clients.";
}
