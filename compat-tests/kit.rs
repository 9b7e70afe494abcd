//! Shared tools of the test suites: brokers and clusters (Apache Kafka or Ottla), Kafka's command-line tools, kcat,
//! scratch directories, reports.

pub mod authorization_server;
pub mod broker;
pub mod busy;
pub mod cgroup;
pub mod cluster;
pub mod dump_log;
pub mod go;
pub mod http;
pub mod jars;
pub mod jwt;
pub mod kdc;
pub mod link;
pub mod metrics;
pub mod network;
pub mod paths;
pub mod port;
pub mod process;
pub mod programs;
pub mod properties;
pub mod proxy;
pub mod python;
pub mod remote_store;
pub mod scratch;
pub mod secure;
pub mod segments;
pub mod tools;
pub mod topology;

pub use broker::{Broker, Kind, Layout, Quorum};
pub use checks::{Check, Report, Stopwatch, stopwatch};
pub use cluster::Cluster;
pub use scratch::Scratch;
pub use tools::{Output, Tools};

pub use checks::cache;
