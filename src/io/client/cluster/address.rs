//! The addresses of brokers (`ClientUtils.parseAndValidateAddresses`).

use std::fmt;
use std::str::FromStr;

use crate::error::ClientError;

/// The host and port of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// Why a list of addresses is invalid.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AddressError {
    /// The list is empty.
    #[error("there is no address")]
    Empty,
    /// This entry is no address.
    #[error("{0} is not HOST:PORT")]
    Malformed(String),
}

impl Address {
    /// Parses addresses that are separated by commas or blanks.
    ///
    /// # Errors
    /// An address is invalid, or there is none.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, AddressError> {
        let entries = text.split(|c: char| c == ',' || c.is_whitespace()).filter(|entry| !entry.is_empty());
        let addresses = entries.map(str::parse).collect::<Result<Vec<_>, _>>()?;
        if addresses.is_empty() { Err(AddressError::Empty) } else { Ok(addresses) }
    }

    /// Returns the address in a response.
    pub(super) fn advertised(host: &str, port: i32) -> Result<Self, ClientError> {
        let invalid = |_| ClientError::Connection(format!("a broker advertises the invalid port {port}"));
        Ok(Self { host: host.to_owned(), port: u16::try_from(port).map_err(invalid)? })
    }
}

/// Parses `HOST:PORT`. As in Kafka, a listener name in front, such as `PLAINTEXT://`, is allowed and means nothing.
impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let invalid = || AddressError::Malformed(text.to_owned());
        let address = text.split_once("://").map_or(text, |(_, address)| address);
        let (host, port) = address.rsplit_once(':').ok_or_else(invalid)?;
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        if !host.chars().all(|c| c.is_ascii_alphanumeric() || "-%._:".contains(c)) {
            return Err(invalid());
        }
        // Java resolves an empty host name to the loopback address.
        let host = if host.is_empty() { "localhost" } else { host };
        Ok(Self { host: host.to_owned(), port: port.parse().map_err(|_| invalid())? })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::joined;

    #[test]
    fn addresses_are_read_as_kafkas_tools_read_them() {
        let parse = |text| Address::parse_list(text).map(joined).map_err(|error| error.to_string());
        assert_eq!(parse(" PLAINTEXT://a:1, SASL_SSL://[::1]:2 ,b_c.d:3,").unwrap(), "a:1,[::1]:2,b_c.d:3");
        assert_eq!(parse(":9092 ::1:9093").unwrap(), "localhost:9092,[::1]:9093");
        for invalid in ["a", "a:", "a:65536", "SSL://a", "a/b:1", "[::1]"] {
            assert_eq!(parse(invalid), Err(format!("{invalid} is not HOST:PORT")));
        }
        assert!(parse(" , ").is_err());
    }
}
