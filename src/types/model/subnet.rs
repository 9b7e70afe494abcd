//! Subnets in CIDR notation, as the host of an ACL (KIP-1276, `CidrUtils`).
//!
//! Every spelling that Kafka accepts must be parsed in the same way here. Otherwise a stored ACL that denies access
//! could match nothing.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// The addresses that share their first bits with one address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subnet {
    address: IpAddr,
    prefix_bits: u32,
}

/// Why a text is not a subnet, in the words of Kafka's response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSubnet {
    /// The text, or its address, has the wrong form.
    #[error("Could not parse [{0}]")]
    Syntax(String),
    /// A number of an IPv4 subnet is above its maximum.
    #[error("Value [{0}] not in range [0,{1}]")]
    Range(u32, u32),
    /// The prefix length of an IPv6 subnet is not a number.
    #[error("Could not parse [{0}] - invalid prefix length")]
    Prefix(String),
    /// The prefix length of an IPv6 subnet is out of range.
    #[error("Could not parse [{0}] - prefix length must be between 0 and 128")]
    PrefixRange(String),
    /// The address is an IPv4 address in the notation of IPv6.
    #[error("Could not parse [{0}] - not an IPv6 address")]
    Mapped(String),
}

impl Subnet {
    /// Returns true if `address` is in the subnet. An IPv4 address is in no IPv6 subnet, and the reverse.
    pub fn contains(&self, address: IpAddr) -> bool {
        let common_bits = match (self.address, address.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            _ => return false,
        };
        common_bits >= self.prefix_bits
    }
}

impl FromStr for Subnet {
    type Err = InvalidSubnet;

    fn from_str(text: &str) -> Result<Self, InvalidSubnet> {
        let (address, prefix) = text.split_once('/').ok_or_else(|| InvalidSubnet::Syntax(text.to_owned()))?;
        if text.contains(':') { version_6(text, address, prefix) } else { version_4(text, address, prefix) }
    }
}

/// Parses an IPv4 subnet. Leading zeros are permitted, and do not mean octal.
fn version_4(text: &str, address: &str, prefix: &str) -> Result<Subnet, InvalidSubnet> {
    let number = |digits: &str, max_length| {
        let is_plain = digits.len() <= max_length && digits.bytes().all(|byte| byte.is_ascii_digit());
        digits.parse::<u32>().ok().filter(|_| is_plain)
    };
    let octets: Option<Vec<u32>> = address.split('.').map(|octet| number(octet, 3)).collect();
    let (Some(octets), Some(prefix_bits)) = (octets.filter(|octets| octets.len() == 4), number(prefix, 2)) else {
        return Err(InvalidSubnet::Syntax(text.to_owned()));
    };
    let at_most = |value, max| if value <= max { Ok(value) } else { Err(InvalidSubnet::Range(value, max)) };
    let bits = octets.into_iter().try_fold(0, |bits, octet| Ok((bits << 8) | at_most(octet, 255)?))?;
    Ok(Subnet { address: Ipv4Addr::from_bits(bits).into(), prefix_bits: at_most(prefix_bits, 32)? })
}

/// Parses an IPv6 subnet. The address may have brackets, any number of leading zeros, and a zone, which is ignored.
fn version_6(text: &str, address: &str, prefix: &str) -> Result<Subnet, InvalidSubnet> {
    let prefix: i32 = prefix.parse().map_err(|_| InvalidSubnet::Prefix(text.to_owned()))?;
    let prefix_bits = u32::try_from(prefix).ok().filter(|bits| *bits <= 128);
    let prefix_bits = prefix_bits.ok_or_else(|| InvalidSubnet::PrefixRange(text.to_owned()))?;
    let bare = address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(address);
    let bare = bare.split_once('%').map_or(bare, |(bare, _zone)| bare);
    let groups: Vec<&str> = bare.split(':').map(without_leading_zeros).collect();
    let parsed: Ipv6Addr = groups.join(":").parse().map_err(|_| InvalidSubnet::Syntax(address.to_owned()))?;
    match parsed.to_ipv4_mapped() {
        Some(_) => Err(InvalidSubnet::Mapped(address.to_owned())),
        None => Ok(Subnet { address: parsed.into(), prefix_bits }),
    }
}

fn without_leading_zeros(mut group: &str) -> &str {
    while let Some(rest) = group.strip_prefix('0').filter(|rest| rest.starts_with(|it: char| it.is_ascii_hexdigit())) {
        group = rest;
    }
    group
}

/// The expected values come from `CidrUtils` in Apache Kafka 4.4.0.
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subnet_contains_the_addresses_with_its_prefix() {
        let addresses = ["10.1.2.3", "11.0.0.1", "2001:db8::1", "::1", "fe80::1"];
        for (subnet, expected) in [
            ("10.0.0.0/8", "Y----"),
            ("10.1.2.3/8", "Y----"),
            ("0.0.0.0/0", "YY---"),
            ("10.1.2.3/32", "Y----"),
            ("10.1.2.2/31", "Y----"),
            ("010.001.002.003/08", "Y----"),
            ("2001:DB8::/32", "--Y--"),
            ("::/0", "--YYY"),
            ("::1/128", "---Y-"),
            ("::1/+8", "---Y-"),
            ("::1/008", "---Y-"),
            ("[::1]/128", "---Y-"),
            ("fe80::1%1/64", "----Y"),
            ("::10.1.2.3/128", "-----"),
            ("00001::/16", "-----"),
        ] {
            let parsed: Subnet = subnet.parse().unwrap();
            let found = addresses.map(|it| if parsed.contains(it.parse().unwrap()) { "Y" } else { "-" });
            assert_eq!(found.concat(), expected, "{subnet}");
        }
    }

    #[test]
    fn an_invalid_subnet_is_rejected_with_kafkas_message() {
        for (subnet, expected) in [
            ("10.1.2.3/008", "Could not parse [10.1.2.3/008]"),
            ("10.1.2/8", "Could not parse [10.1.2/8]"),
            ("10.0.0.0/", "Could not parse [10.0.0.0/]"),
            ("10.0.0.0/+8", "Could not parse [10.0.0.0/+8]"),
            ("10.0.0.0/8/8", "Could not parse [10.0.0.0/8/8]"),
            ("localhost/8", "Could not parse [localhost/8]"),
            ("10.1.2.3/33", "Value [33] not in range [0,32]"),
            ("10.1.2.256/8", "Value [256] not in range [0,255]"),
            ("::1/129", "Could not parse [::1/129] - prefix length must be between 0 and 128"),
            ("::1/-1", "Could not parse [::1/-1] - prefix length must be between 0 and 128"),
            ("::1/8/8", "Could not parse [::1/8/8] - invalid prefix length"),
            ("::ffff:10.0.0.0/104", "Could not parse [::ffff:10.0.0.0] - not an IPv6 address"),
            ("2001:db8:::/32", "Could not parse [2001:db8:::]"),
        ] {
            assert_eq!(subnet.parse::<Subnet>().unwrap_err().to_string(), expected);
        }
    }
}
