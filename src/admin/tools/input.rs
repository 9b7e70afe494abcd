//! Reads the files that options name. `-` stands for stdin, and a file may be a pipe.

use std::io::{self, Read};
use std::path::Path;

use crate::error::ToolError;
use crate::report::note;

/// The byte-order mark that some editors put at the start of a UTF-8 file.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
/// The maximum size of a file that is read whole.
pub const MAX_BYTES: u64 = 1 << 30;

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

/// Returns the start of a file without its byte-order mark.
///
/// # Errors
/// The file is in UTF-16, with or without a mark.
pub fn without_mark<'a>(path: &Path, bytes: &'a [u8]) -> Result<&'a [u8], ToolError> {
    let Some(encoding) = wide_encoding(bytes) else { return Ok(bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes)) };
    let remedy = format!("save it as UTF-8, or convert it with `iconv -f {encoding} -t UTF-8`");
    Err(ToolError::file(path, format!("the file is in {encoding}: {remedy}")))
}

/// Recognizes UTF-16 and UTF-32, and returns the name that `iconv` has for the encoding.
fn wide_encoding(bytes: &[u8]) -> Option<&'static str> {
    let has_ascii_units = |decode: fn([u8; 2]) -> u16| {
        let mut units = bytes.as_chunks().0.iter().take(8).map(|pair| decode(*pair));
        bytes.len() >= 6 && units.all(|unit| matches!(unit, 0x09 | 0x0a | 0x0d | 0x20..0x7f))
    };
    Some(match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => "UTF-32",
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "UTF-16",
        _ if has_ascii_units(u16::from_le_bytes) => "UTF-16LE",
        _ if has_ascii_units(u16::from_be_bytes) => "UTF-16BE",
        _ => return None,
    })
}

/// Reads a UTF-8 text, without its byte-order mark, and with `\n` for every kind of line end.
///
/// # Errors
/// The file cannot be read, or is not UTF-8.
pub fn text(path: &Path) -> Result<String, ToolError> {
    text_within(path, MAX_BYTES)
}

/// Works like [`text`], for a file of at most `max_bytes`.
pub fn text_within(path: &Path, max_bytes: u64) -> Result<String, ToolError> {
    utf8_text(path, &bytes(path, max_bytes)?)
}

/// Works like [`text_within`], but also accepts UTF-16, which PowerShell writes when a command's output is redirected.
pub fn unicode_text(path: &Path, max_bytes: u64) -> Result<String, ToolError> {
    let bytes = bytes(path, max_bytes)?;
    if !wide_encoding(&bytes).is_some_and(|name| name.starts_with("UTF-16")) {
        return utf8_text(path, &bytes);
    }
    let unit = if matches!(bytes[0], 0 | 0xfe) { u16::from_be_bytes } else { u16::from_le_bytes };
    let (pairs, rest) = bytes.as_chunks();
    match char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<String, _>>() {
        Ok(text) if rest.is_empty() => utf8_text(path, text.as_bytes()),
        _ => Err(ToolError::file(path, "the file is not valid UTF-16: save it as UTF-8")),
    }
}

fn utf8_text(path: &Path, bytes: &[u8]) -> Result<String, ToolError> {
    let text = String::from_utf8(without_mark(path, bytes)?.to_vec()).map_err(|error| {
        let line = error.as_bytes()[..error.utf8_error().valid_up_to()].split(|byte| *byte == b'\n').count();
        ToolError::file(path, format!("line {line}: the file is not in UTF-8: save it as UTF-8"))
    })?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// Reads a properties file, as Java does.
///
/// # Errors
/// The file cannot be read, or has an invalid escape.
pub fn properties(path: &Path) -> Result<Vec<(String, String)>, ToolError> {
    let text = decode_properties(path, without_mark(path, &bytes(path, MAX_BYTES)?)?);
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
    let text = decode_properties(path, without_mark(path, bytes)?);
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
fn decode_properties(path: &Path, bytes: &[u8]) -> String {
    let is_garbled = |line: &str| !line.is_ascii() && !line.trim_ascii_start().starts_with(['#', '!']);
    if let Some(at) = str::from_utf8(bytes).unwrap_or_default().lines().position(is_garbled) {
        let remedy = r"write what is not ASCII as an escape, such as \u00e9";
        note(format!("warning: {}: line {} is in UTF-8, but is read as ISO 8859-1: {remedy}", path.display(), at + 1));
    }
    config::decode_properties(bytes)
}

fn bytes(path: &Path, max_bytes: u64) -> Result<Vec<u8>, ToolError> {
    let mut bytes = Vec::new();
    open(path)?.take(max_bytes + 1).read_to_end(&mut bytes).map_err(|error| ToolError::file(path, error))?;
    if bytes.len() as u64 > max_bytes {
        return Err(ToolError::file(path, format!("the file is larger than {} MiB", max_bytes >> 20)));
    }
    Ok(bytes)
}
