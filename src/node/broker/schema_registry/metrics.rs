//! The metrics of the schema registry.

use telemetry::{Counter, Page, metrics};
use wire::own_fields::RegistryAnswer;

use super::SchemaRegistry;

const CLASSES: [&str; 3] = ["2xx", "4xx", "5xx"];

#[derive(Default)]
pub struct RegistryMetrics {
    answers: [Counter; CLASSES.len()],
    pub refused_batches: Counter,
}

impl RegistryMetrics {
    pub fn counted(&self, answer: RegistryAnswer) -> RegistryAnswer {
        self.answers[usize::from(answer.status >= 400) + usize::from(answer.status >= 500)].increment();
        answer
    }
}

impl SchemaRegistry {
    pub fn write_metrics(&self, page: &mut Page) {
        let state = self.copy.loaded().unwrap_or_default().state;
        page.value(&metrics::REGISTRY_SUBJECTS, state.subject_count() as f64);
        page.value(&metrics::REGISTRY_SCHEMAS, state.schema_count() as f64);
        page.value(&metrics::REGISTRY_REFUSED_BATCHES, self.metrics.refused_batches.get() as f64);
        let mut requests = page.family(&metrics::REGISTRY_REQUESTS);
        for (class, counter) in CLASSES.into_iter().zip(&self.metrics.answers) {
            requests.add(&[("status", class)], counter.get() as f64);
        }
    }
}
