//! Reads the files that options name. `-` stands for stdin, and a file may be a pipe.

use std::io::{self, Read};
use std::path::Path;

use crate::error::ToolError;

/// The byte-order mark that some editors put at the start of a UTF-8 file.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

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

/// Reads a UTF-8 text, without its byte-order mark, and with `\n` for every kind of line end.
///
/// # Errors
/// The file cannot be read, or is not UTF-8.
pub fn text(path: &Path) -> Result<String, ToolError> {
    let text = String::from_utf8(bytes(path)?).map_err(|_| ToolError::file(path, "the file is not in UTF-8"))?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// Reads a properties file, as Java does.
///
/// # Errors
/// The file cannot be read, or has an invalid escape.
pub fn properties(path: &Path) -> Result<Vec<(String, String)>, ToolError> {
    config::parse_properties(&config::decode_properties(&bytes(path)?)).map_err(|error| ToolError::file(path, error))
}

fn bytes(path: &Path) -> Result<Vec<u8>, ToolError> {
    let mut bytes = Vec::new();
    open(path)?.read_to_end(&mut bytes).map_err(|error| ToolError::file(path, error))?;
    // Read as ISO 8859-1, such a file would have no known key, and the command would go to the default address.
    if bytes.starts_with(&[0xff, 0xfe]) || bytes.starts_with(&[0xfe, 0xff]) {
        return Err(ToolError::file(path, "the file is in UTF-16: save it as UTF-8"));
    }
    Ok(bytes.strip_prefix(BYTE_ORDER_MARK).map(<[u8]>::to_vec).unwrap_or(bytes))
}
