//! The syntax of the positions at which `ottla consume` starts and stops reading each partition.

use client::consumer::Position;

use crate::frame::time::{parse_datetime, parse_duration};

/// Parses a name, an offset or a time.
///
/// # Errors
/// The text is none of them.
pub fn parse(text: &str) -> Result<Position, String> {
    match text {
        "earliest" | "beginning" => return Ok(Position::Earliest),
        "latest" | "end" => return Ok(Position::Latest),
        _ => {}
    }
    if let Some(time) = text.strip_prefix('@') {
        return parse_duration(time).map(Position::Ago).or_else(|_| parse_datetime(time).map(Position::Time));
    }
    match text.parse::<i64>() {
        Ok(offset) if offset >= 0 => Ok(Position::Offset(offset)),
        Ok(offset) => Ok(Position::BeforeEnd(offset.saturating_neg())),
        // A date cannot be mistaken for an offset, so it needs no `@`.
        Err(_) => parse_datetime(text).map(Position::Time).map_err(|_| {
            "it must be earliest, latest, an offset, or a time such as @2h or 2026-01-31T12:00".to_owned()
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_parsed_from_names_offsets_and_times() {
        assert_eq!(parse("earliest"), Ok(Position::Earliest));
        assert_eq!(parse("end"), Ok(Position::Latest));
        assert_eq!(parse("17"), Ok(Position::Offset(17)));
        assert_eq!(parse("-10"), Ok(Position::BeforeEnd(10)));
        assert_eq!(parse("@1769860800000"), Ok(Position::Time(1_769_860_800_000)));
        assert_eq!(parse("@2026-01-31T12:00:00"), Ok(Position::Time(1_769_860_800_000)));
        assert_eq!(parse("@2h"), Ok(Position::Ago(7_200_000)));
        assert_eq!(parse("2026-01-31 12:00"), Ok(Position::Time(1_769_860_800_000)));
        assert!(parse("@1769860800").unwrap_err().contains("seconds"));
        assert!(parse("soon").is_err());
        assert!(parse("@soon").is_err());
    }
}
