//! Tests of record encoding (against Kafka's own bytes), the change history, and images.

mod golden;
mod history;
mod image;
