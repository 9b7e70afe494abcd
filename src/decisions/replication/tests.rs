//! Leaders and followers together, in a simulated cluster.

mod cluster;
mod random;
