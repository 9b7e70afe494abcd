//! The controller side of a node (`ControllerServer`), and the channel from any node to the active controller.
//!
//! - [`ControllerService`] serves the controller's listeners. It passes Kafka requests to the [`ControllerNode`], which
//!   submits them to the quorum. Raft messages from other voters go directly to the quorum.
//! - [`Controllers`] sends requests to the active controller, on this node or another one.
//! - [`BrokerLivenessMonitor`] and [`ControllerRegistration`] are background tasks of each controller.
//! - [`VoterTransport`] and [`MetadataFetcher`] are the quorum's connections to other controllers.
//! - [`Addresses`] holds the controllers' addresses, and chooses the one that answers.

mod channel;
mod controller_registration;
mod liveness;
mod server;

pub use channel::{Addresses, ControllerChannel, ControllerError, Controllers, MetadataFetcher, VoterTransport};
pub use controller_registration::ControllerRegistration;
pub use liveness::pings::PingSender;
pub use liveness::silence::SilenceMonitor;
pub use liveness::{BrokerLivenessMonitor, LIVENESS_CLIENT_ID};
pub use server::{ControllerNode, ControllerService, is_forwardable};
