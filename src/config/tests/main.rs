//! Tests of the configuration, through the public interface.

mod container;
mod describe;
mod lint;
mod node;
mod properties;
mod table;
