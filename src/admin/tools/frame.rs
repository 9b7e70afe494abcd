//! What all commands share: options, connections, input, reports and errors. It imports neither of the other floors.

pub mod connect;
mod decimal;
pub mod error;
pub mod escapes;
pub mod input;
pub mod json_bytes;
pub mod options;
pub mod partitioner;
pub mod password;
pub mod position;
pub mod previewed;
pub mod printable;
pub mod profiles;
pub mod report;
pub mod selection;
pub mod sides;
pub mod system_properties;
pub mod time;
pub mod units;
