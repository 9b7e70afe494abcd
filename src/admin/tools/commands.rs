//! One module for each word after `ottla`. [`running`] runs a command from the command line, and [`front_ends`] runs
//! one for the console. Commands may use each other, but not in a circle.

pub mod acl;
pub mod apply;
pub mod audit;
pub mod broker;
pub mod check_config;
pub mod client;
pub mod cluster;
pub mod completion;
pub mod config;
pub mod consume;
pub mod export;
pub mod front_ends;
pub mod group;
pub mod log;
pub mod migrate;
pub mod mirror;
pub mod partition;
pub mod produce;
pub mod profile;
pub mod quota;
pub mod rule;
pub mod running;
pub mod schema;
pub mod token;
pub mod topic;
pub mod txn;
pub mod user;
