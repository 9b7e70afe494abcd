//! Reads the files that options name. `-` stands for stdin, and a file may be a pipe.

use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};

use crate::frame::error::ToolError;
use crate::frame::report::note;

/// The byte-order mark that some editors put at the start of a UTF-8 file.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The maximum size of a file that is read whole, and of a line of records. It is the default of a broker's
/// `socket.request.max.bytes`.
pub const MAX_BYTES: u64 = 100 << 20;

/// Opens a file for reading from start to end.
///
/// # Errors
/// The file cannot be opened.
pub fn open(path: &Path) -> Result<Box<dyn Read + Send>, ToolError> {
    if path == Path::new("-") {
        return Ok(Box::new(io::stdin()));
    }
    Ok(Box::new(std::fs::File::open(path).map_err(|error| ToolError::file(path, error))?))
}

/// Returns the start of a file without its byte-order mark. This is for files that are not decoded as Unicode.
///
/// # Errors
/// The mark is that of UTF-16.
pub fn without_mark<'a>(path: &Path, bytes: &'a [u8]) -> Result<&'a [u8], ToolError> {
    match Encoding::for_bom(bytes) {
        None => Ok(bytes),
        Some((encoding, length)) if encoding == UTF_8 => Ok(&bytes[length..]),
        Some(_) => {
            let remedy = "save it as UTF-8, or convert it with `iconv -f UTF-16 -t UTF-8`";
            Err(ToolError::file(path, format!("the file is in UTF-16: {remedy}")))
        }
    }
}

/// Reads a text, and [decodes](decode) it.
///
/// # Errors
/// The file cannot be read, or is malformed.
pub fn text(path: &Path) -> Result<String, ToolError> {
    text_within(path, MAX_BYTES)
}

/// Works like [`text`], for a file of at most `max_bytes`.
pub fn text_within(path: &Path, max_bytes: u64) -> Result<String, ToolError> {
    decode(path, &bytes(path, max_bytes)?)
}

/// Decodes UTF-8, or UTF-16 if a byte-order mark says so. The text has no mark, and `\n` for every kind of line end.
pub fn decode(path: &Path, bytes: &[u8]) -> Result<String, ToolError> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    if is_malformed {
        let line = line_of(char::REPLACEMENT_CHARACTER, &text).unwrap_or(1);
        let reason = format!("line {line}: the file is not in {}: save it as UTF-8", encoding.name());
        return Err(ToolError::file(path, reason));
    }
    refuse_nul(path, text)
}

/// Fails if a text has a NUL character. A YAML parser would take it for the end of the file, and in a properties file
/// it would hide a key. UTF-16 without a mark is full of them.
fn refuse_nul(path: &Path, text: String) -> Result<String, ToolError> {
    let Some(line) = line_of('\0', &text) else { return Ok(text) };
    Err(ToolError::file(path, format!("line {line}: the file has a NUL character: save it as plain text in UTF-8")))
}

/// Returns the number of the first line that has a character.
fn line_of(character: char, text: &str) -> Option<usize> {
    text.lines().position(|line| line.contains(character)).map(|index| index + 1)
}

/// Reads a properties file, as Java does.
///
/// # Errors
/// The file cannot be read, or has an invalid escape.
pub fn properties(path: &Path) -> Result<Vec<(String, String)>, ToolError> {
    let text = decode_properties(path, &bytes(path, host::fs::MAX_CONFIG_BYTES)?)?;
    config::parse_properties(&text).map_err(|error| ToolError::file(path, error))
}

/// Decodes the `server.properties` of a node.
///
/// Apache Kafka takes a byte-order mark for part of the key that follows it, and so ignores that setting. Ignoring it
/// may drop a restriction, and applying it would turn on a setting that may never have been in force. So the operator
/// has to decide.
///
/// # Errors
/// The file is in UTF-16, or a byte-order mark hides a setting.
pub fn server_properties(path: &Path, bytes: &[u8]) -> Result<String, ToolError> {
    let text = decode_properties(path, bytes)?;
    let mark = config::decode_properties(BYTE_ORDER_MARK);
    // Look at all lines, because a file that was joined from several may have a mark anywhere.
    for (at, line) in config::decode_properties(bytes).replace("\r\n", "\n").split(['\r', '\n']).enumerate() {
        let Some(line) = line.strip_prefix(&mark).map(str::trim) else { continue };
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        // Print only the key, because the value may be a secret.
        let key = line.split(['=', ':', ' ', '\t']).next().unwrap_or_default();
        let reason = format!(
            "line {}: a byte-order mark hides {key}, which Apache Kafka therefore ignores: save the file without the \
             mark (BOM), as `sed -i 's/^\\xef\\xbb\\xbf//' '{}'` does",
            at + 1,
            path.display()
        );
        return Err(ToolError::file(path, reason));
    }
    Ok(text)
}

/// Decodes ISO 8859-1, so that a file means the same as it does to Java. Warns if a setting is evidently in UTF-8.
fn decode_properties(path: &Path, bytes: &[u8]) -> Result<String, ToolError> {
    let bytes = without_mark(path, bytes)?;
    let is_garbled = |line: &str| !line.is_ascii() && !line.trim_ascii_start().starts_with(['#', '!']);
    if let Some(at) = str::from_utf8(bytes).unwrap_or_default().lines().position(is_garbled) {
        let remedy = r"write what is not ASCII as an escape, such as \u00e9";
        note(format!("warning: {}: line {} is in UTF-8, but is read as ISO 8859-1: {remedy}", path.display(), at + 1));
    }
    refuse_nul(path, config::decode_properties(bytes))
}

fn bytes(path: &Path, max_bytes: u64) -> Result<Vec<u8>, ToolError> {
    let too_large = || ToolError::file(path, format!("the file is larger than {} MiB", max_bytes >> 20));
    // A regular file can be refused without reading it. The size of a pipe is not known in advance.
    if path != Path::new("-") && host::fs::metadata_len(path).is_ok_and(|len| len > max_bytes) {
        return Err(too_large());
    }
    let mut bytes = Vec::new();
    open(path)?.take(max_bytes + 1).read_to_end(&mut bytes).map_err(|error| ToolError::file(path, error))?;
    if bytes.len() as u64 > max_bytes {
        return Err(too_large());
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_selects_the_encoding_and_malformed_bytes_are_refused() {
        let decoded = |bytes: &[u8]| decode(Path::new("f"), bytes).map_err(|error| error.to_string());
        for bytes in [&b"\xc3\xa9\r\n"[..], b"\xef\xbb\xbf\xc3\xa9\r", b"\xff\xfe\xe9\0\n\0", b"\xfe\xff\0\xe9\0\n"] {
            assert_eq!(decoded(bytes).unwrap(), "é\n");
        }
        for (bytes, reason) in [
            (&b"a\n\xe9\n"[..], "line 2: the file is not in UTF-8"),
            (b"\xff\xfea\0\n", "line 1: the file is not in UTF-16LE"),
            (b"a\0\n\0", "line 1: the file has a NUL"),
            (b"\xff\xfe\0\0a\0\0\0", "line 1: the file has a NUL"),
        ] {
            assert!(decoded(bytes).unwrap_err().contains(reason), "{bytes:?}");
        }
    }
}
