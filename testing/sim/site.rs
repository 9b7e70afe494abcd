//! The names that tell the two clusters of a run apart.

use crate::node::{CLUSTER_ID, host_of};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Site {
    /// The cluster that every run has.
    Source,
    /// The cluster that mirrors it.
    Destination,
}

impl Site {
    pub fn host_of(self, id: i32) -> String {
        match self {
            Self::Source => host_of(id),
            Self::Destination => format!("copy{id}"),
        }
    }

    pub fn cluster_id(self) -> &'static str {
        match self {
            Self::Source => CLUSTER_ID,
            Self::Destination => "b3R0bGEtc2Vjb25kc2l0ZQ",
        }
    }

    /// Returns the name of the machine with the remote storage.
    pub fn store(self) -> &'static str {
        match self {
            Self::Source => "store",
            Self::Destination => "copystore",
        }
    }
}
