//! Writes the date in `meta.properties` as `java.util.Properties` does.

use chrono::DateTime;
use model::Timestamp;

/// Formats a time like `java.util.Date`, in UTC.
pub(crate) fn java_date(now: Timestamp) -> String {
    DateTime::from_timestamp_millis(now.0).unwrap_or_default().format("%a %b %d %H:%M:%S UTC %Y").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_formatted_as_in_java() {
        assert_eq!(java_date(Timestamp(0)), "Thu Jan 01 00:00:00 UTC 1970");
        assert_eq!(java_date(Timestamp(951_782_399_000)), "Mon Feb 28 23:59:59 UTC 2000");
        assert_eq!(java_date(Timestamp(951_782_400_000)), "Tue Feb 29 00:00:00 UTC 2000");
        assert_eq!(java_date(Timestamp(1_798_761_599_999)), "Thu Dec 31 23:59:59 UTC 2026");
    }
}
