//! Tests of listeners and connections, over sockets.

mod common;
mod frames;
mod limits;
mod throttling;
