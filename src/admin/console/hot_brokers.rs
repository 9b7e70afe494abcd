//! Shows the brokers that have far more of the clients' traffic than the others, on the overview and the Balance page.

use std::collections::BTreeMap;

use maud::{Html, html};
use tools::queries::{self, Traffic};

use crate::layout::{self, Tone};

/// The hot brokers, each with its traffic as a multiple of the brokers' mean.
#[derive(Default)]
pub struct HotBrokers(BTreeMap<i32, f64>);

impl HotBrokers {
    /// Takes the bytes per second of all brokers.
    pub fn among(rates: impl Iterator<Item = (i32, i64)>) -> Self {
        let mut by_broker = BTreeMap::new();
        by_broker.extend(rates);
        Self(queries::hot_brokers(&by_broker))
    }

    /// Finds none if a broker's traffic is unknown, because the mean is then unknown too.
    pub fn of(traffic: &Traffic) -> Self {
        if !traffic.unknown.is_empty() {
            return Self::default();
        }
        Self::among(traffic.brokers.iter().map(|(id, rates)| (*id, rates.total())))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Renders a badge to follow a broker's name, if that broker is hot.
    pub fn badge(&self, id: i32) -> Html {
        html! { @if self.0.contains_key(&id) { " " (layout::badge(Tone::Warn, "hot")) } }
    }

    /// Renders a notice with the next steps, if any broker is hot. The Balance page has the plan's warnings instead.
    pub fn notice(&self) -> Html {
        let advice = "`ottla cluster traffic` lists the busiest partitions and clients. \
                      `ottla cluster balance --traffic --dry-run` shows how far moving partitions would help.";
        let text = html! {
            h2 { "Traffic is uneven" }
            @for (id, times) in &self.0 {
                p { "Broker " (id) " is hot: it has " (format!("{times:.1}")) " times the brokers' mean traffic." }
            }
            p.quiet { (layout::advice(advice)) }
        };
        html! { @if !self.is_empty() { (layout::notice(Tone::Plain, text)) } }
    }
}

#[cfg(test)]
mod tests {
    use tools::queries::Rates;

    use super::*;

    #[test]
    fn a_broker_is_hot_only_if_it_is_busy_and_all_traffic_is_known() {
        let traffic = |bytes_out| Traffic {
            brokers: [(1, Rates { bytes_in: 0, bytes_out }), (2, Rates::default())].into(),
            ..Traffic::default()
        };
        let hot = HotBrokers::of(&traffic(1 << 20));
        assert!(hot.notice().into_string().contains("Broker 1 is hot: it has 2.0 times"));
        assert!(hot.badge(1).into_string().contains("hot") && hot.badge(2).into_string().is_empty());
        assert!(HotBrokers::of(&traffic(1_000)).notice().into_string().is_empty());
        assert!(HotBrokers::of(&Traffic { unknown: [(3, String::new())].into(), ..traffic(1 << 20) }).is_empty());
    }
}
