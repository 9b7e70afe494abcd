//! What a start does with a node's directories. It surveys them without changing anything, decides from the tables in
//! `start/cases.rs`, and only then acts. `LogManager::open` carries out the first [`Plan`]. Once a broker has the
//! metadata, `LogManager::survey_replicas` leads to a [`ReplicaPlan`], for `LogManager::carry_out`.

pub(super) mod cases;
mod moving;
mod survey;
#[cfg(test)]
mod tests;

pub use cases::{Opening, Plan, Refusal, ReplicaPlan, Step};
pub use moving::quoted;
pub use survey::{ReplicaSurvey, Survey};
