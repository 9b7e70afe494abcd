//! Client metrics subscriptions (`ClientMetricsConfigs`). Each is the configuration of one CLIENT_METRICS resource.

use java_regex::Pattern;
use model::Uuid;

/// The client attributes that subscriptions match on (`ClientMetricsInstanceMetadata`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientInfo {
    /// `client.id`.
    pub client_id: String,
    /// The name of the client's software, from ApiVersions.
    pub software_name: String,
    /// The version of the client's software.
    pub software_version: String,
    /// The client's source address.
    pub address: String,
    /// The client's source port.
    pub port: u16,
}

/// A subscription: which clients push which metrics, and how often.
#[derive(Clone, Debug)]
pub struct Subscription {
    /// `metrics`: prefixes of metric names, or `*` for all metrics.
    pub metrics: Vec<String>,
    /// `interval.ms`: the time between two pushes.
    pub interval_ms: i32,
    /// `match`: the selectors, as (client attribute, pattern text, compiled regex). The text is kept to detect changes.
    patterns: Vec<(String, String, Pattern)>,
}

impl PartialEq for Subscription {
    fn eq(&self, other: &Self) -> bool {
        let texts = |it: &Self| -> Vec<(String, String)> {
            it.patterns.iter().map(|(name, text, _)| (name.clone(), text.clone())).collect()
        };
        (&self.metrics, self.interval_ms, texts(self)) == (&other.metrics, other.interval_ms, texts(other))
    }
}

impl Subscription {
    /// Makes a subscription. `matches` has entries such as `client_id=billing.*`.
    ///
    /// # Errors
    /// Returns the first invalid entry of `matches`.
    pub fn new(metrics: Vec<String>, interval_ms: i32, matches: &[String]) -> Result<Self, String> {
        let pattern = |entry: &String| {
            let (name, text) = entry.split_once('=').ok_or_else(|| entry.clone())?;
            let regex = Pattern::new(text.trim()).map_err(|_| entry.clone())?;
            Ok((name.trim().to_owned(), text.trim().to_owned(), regex))
        };
        let patterns = matches.iter().map(pattern).collect::<Result<_, String>>()?;
        Ok(Self { metrics, interval_ms, patterns })
    }

    /// Returns true if the subscription matches this client.
    pub(super) fn matches(&self, instance_id: Uuid, client: &ClientInfo) -> bool {
        self.patterns.iter().all(|(name, _, pattern)| {
            let matches = |text: &str| pattern.matches(text) == Ok(true);
            match name.as_str() {
                "client_instance_id" => matches(&instance_id.to_string()),
                "client_id" => matches(&client.client_id),
                "client_software_name" => matches(&client.software_name),
                "client_software_version" => matches(&client.software_version),
                "client_source_address" => matches(&client.address),
                "client_source_port" => matches(&client.port.to_string()),
                _ => false,
            }
        })
    }
}
