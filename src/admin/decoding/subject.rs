//! The names of subjects, which may start with a context such as `:.east:`.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Returns a subject as a part of a URL.
pub fn escaped(subject: &str) -> String {
    // In a URL's path, an empty subject, `.` or `..` would change the meaning of the path. So put `:.:` in front, which
    // names the registry's default context and leaves the subject the same.
    let context = if matches!(subject, "" | "." | "..") { ":.:" } else { "" };
    utf8_percent_encode(&[context, subject].concat(), RESERVED).to_string()
}

/// Splits a subject into its context, which is empty for the default one, and its name.
pub fn split(subject: &str) -> (&str, &str) {
    let end = subject.strip_prefix(":.").and_then(|rest| rest.find(':'));
    subject.split_at(end.map_or(0, |end| end + ":.:".len()))
}

/// Returns the full name, with its context, of a `subject` that a schema of the subject `referrer` refers to. If
/// `subject` names no context of its own, it is in the same context as `referrer`.
pub fn referred(referrer: &str, subject: &str) -> String {
    let context = if subject.starts_with(":.") { "" } else { split(referrer).0 };
    [context, subject].concat().trim_start_matches(":.:").to_owned()
}
