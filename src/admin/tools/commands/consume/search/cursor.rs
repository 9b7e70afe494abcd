//! The place in a topic at which a page of a search starts.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use client::consumer::Position;
use sorting::Collect as _;

use crate::frame::position;

/// An offset for each partition, written as `0.120_1.87`. A partition that is left out is at its start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursor(BTreeMap<i32, i64>);

/// Where a search starts: at a position that a user has named, or where another page ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The same position in each partition.
    Position(Position),
    /// The end of another page.
    Cursor(Cursor),
}

impl Cursor {
    pub(super) fn offset(&self, partition: i32) -> i64 {
        self.0.get(&partition).copied().unwrap_or_default()
    }
}

impl FromIterator<(i32, i64)> for Cursor {
    fn from_iter<T: IntoIterator<Item = (i32, i64)>>(offsets: T) -> Self {
        Self(offsets.into_iter().filter(|(_, offset)| *offset > 0).collect_map())
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs: Vec<String> = self.0.iter().map(|(partition, offset)| format!("{partition}.{offset}")).collect();
        f.write_str(&if pairs.is_empty() { "0.0".to_owned() } else { pairs.join("_") })
    }
}

impl FromStr for Cursor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let pair = |pair: &str| pair.split_once('.').and_then(|(a, b)| a.parse().ok().zip(b.parse().ok()));
        let cursor: Option<Self> = text.split('_').map(pair).collect();
        cursor.ok_or_else(|| "it must be partitions with offsets, such as 0.120_1.87".to_owned())
    }
}

impl FromStr for Origin {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.parse().map(Self::Cursor).or_else(|_| position::parse(text).map(Self::Position))
    }
}
