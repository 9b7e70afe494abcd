//! Tests of the configuration, through the public interface.

mod describe;
mod effect;
mod lint;
mod node;
mod properties;
mod remote;
mod state_keys;
mod table;
mod values;
