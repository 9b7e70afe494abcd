//! Parses lines into records (Kafka's `LineMessageReader`).

use std::sync::Once;

use bytes::Bytes;
use client::producer::NewRecord;
use model::batch::Header;

use super::ProduceArgs;
use super::encoders::Encoders;
use super::json::JsonLine;
use super::placement::Placement;
use crate::frame::input::MAX_BYTES;
use crate::frame::report::note;

/// A line that is longer than this is likely to come from a wrong file, and so to reach [`MAX_BYTES`].
const LONG_LINE_BYTES: usize = 8 << 20;

/// Splits the input into lines, and lines into headers, key and value.
#[derive(Debug)]
pub struct LineReader {
    headers_separator: Option<Bytes>,
    key_separator: Option<Bytes>,
    fixed_key: Option<Vec<u8>>,
    null_marker: Option<Vec<u8>>,
    headers: Vec<(String, String)>,
    pub encoders: Encoders,
    pub placement: Placement,
    /// Keeps the warning of `placement` from being repeated.
    placement_warning: Once,
    is_json: bool,
    /// True if the whole input is one line.
    is_whole_file: bool,
    /// True if a record goes to the partition that its JSON names.
    keeps_partitions: bool,
    /// The number of partitions of the topic.
    pub partition_count: usize,
    /// The start of a line whose end has not been read yet.
    partial: Vec<u8>,
    /// True if the last line ended with a carriage return, to which a line feed may belong.
    ended_with_return: bool,
    /// The number of complete lines read so far.
    line: u64,
}

impl LineReader {
    pub fn new(args: &ProduceArgs) -> Self {
        Self {
            headers_separator: args.headers_separator.clone(),
            key_separator: args.key_separator.clone(),
            fixed_key: args.key.clone().map(String::into_bytes),
            null_marker: args.null_marker.clone().map(String::into_bytes),
            headers: args.header.clone(),
            encoders: Encoders::default(),
            placement: Placement::default(),
            placement_warning: Once::new(),
            is_json: args.from_json,
            is_whole_file: args.whole_file,
            keeps_partitions: !args.repartition && args.partition.is_none(),
            partition_count: 0,
            partial: Vec::new(),
            ended_with_return: false,
            line: 0,
        }
    }

    /// Calls `visit` with the number and the record of each complete line. An empty `input` means end of file, and flushes a last line
    /// that has no line break.
    ///
    /// # Errors
    /// A line is too long, or lacks a required separator. `visit` has already been called for the earlier lines.
    pub fn read(&mut self, input: &[u8], mut visit: impl FnMut(u64, NewRecord<'_>)) -> Result<(), String> {
        if self.is_whole_file {
            return self.read_whole(input, visit);
        }
        let mut rest = input;
        // As for Java's `BufferedReader`, a line ends with LF, CR or both.
        while let Some(end) = memchr::memchr2(b'\n', b'\r', rest) {
            let (line, after) = rest.split_at(end);
            rest = after.get(1..).unwrap_or_default();
            let follows_return = std::mem::replace(&mut self.ended_with_return, after.starts_with(b"\r"));
            if follows_return && after.starts_with(b"\n") && line.is_empty() && self.partial.is_empty() {
                continue;
            }
            if self.partial.is_empty() {
                self.line += 1;
                self.parse_into(line, &mut visit)?;
            } else {
                self.extend_partial(line)?;
                self.line += 1;
                let whole = std::mem::take(&mut self.partial);
                self.parse_into(&whole, &mut visit)?;
            }
        }
        self.extend_partial(rest)?;
        if input.is_empty() && !self.partial.is_empty() {
            self.line += 1;
            let line = std::mem::take(&mut self.partial);
            self.parse_into(&line, &mut visit)?;
        }
        Ok(())
    }

    /// Returns true if the input is stored as it is, and so may have any encoding.
    pub fn is_binary(&self) -> bool {
        self.is_whole_file && !self.encoders.encodes_values()
    }

    /// Adds to the line whose end has not been read yet. A wrong file may have no line breaks, and would fill the memory.
    fn extend_partial(&mut self, more: &[u8]) -> Result<(), String> {
        let length = self.partial.len() + more.len();
        if length as u64 > MAX_BYTES {
            let what = if self.is_whole_file { "the file".to_owned() } else { format!("line {}", self.line + 1) };
            return Err(format!("{what} is larger than {} MiB", MAX_BYTES >> 20));
        }
        // Growing step by step would leave copies behind, and need twice the memory. Reserved pages cost none until they
        // are written.
        if length > LONG_LINE_BYTES {
            self.partial.reserve_exact(MAX_BYTES as usize - self.partial.len());
        }
        self.partial.extend_from_slice(more);
        Ok(())
    }

    fn read_whole(&mut self, input: &[u8], mut visit: impl FnMut(u64, NewRecord<'_>)) -> Result<(), String> {
        self.extend_partial(input)?;
        if !input.is_empty() || self.line > 0 {
            return Ok(());
        }
        self.line = 1;
        self.emit(self.parse(&self.partial)?, None, &mut visit)
    }

    /// Encodes a record, chooses its partition by the encoded key, and calls `visit` with the result.
    fn emit(
        &self,
        record: NewRecord<'_>,
        json: Option<(&JsonLine, &[u8])>,
        visit: &mut impl FnMut(u64, NewRecord<'_>),
    ) -> Result<(), String> {
        let mut refusal = Ok(());
        self.encoders.encode(record, json, |mut record| {
            match self.placement.place(&mut record, self.partition_count) {
                Ok(warning) => {
                    if let Some(warning) = warning {
                        self.placement_warning.call_once(|| note(format!("warning: {warning}")));
                    }
                    visit(self.line, record);
                }
                Err(reason) => refusal = Err(reason),
            }
        })?;
        refusal
    }

    fn parse_into(&self, line: &[u8], visit: &mut impl FnMut(u64, NewRecord<'_>)) -> Result<(), String> {
        let mut visit = |record: NewRecord<'_>, json: Option<(&JsonLine, &[u8])>| {
            self.emit(record, json, visit).map_err(|error| format!("line {}: {error}", self.line))
        };
        if !self.is_json {
            match self.parse(line) {
                // Skip a blank line where a record needs a separator or must be JSON.
                Err(_) if line.trim_ascii().is_empty() => {}
                Ok(NewRecord { value: Some(_), .. }) if !self.encoders.is_empty() && line.trim_ascii().is_empty() => {}
                record => visit(record?, None)?,
            }
        } else if !line.trim_ascii().is_empty() {
            let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
            let mut json = JsonLine::parse(line).map_err(|error| format!("line {}: {error}", self.line))?;
            json.partition = json.partition.filter(|_| self.keeps_partitions);
            if let Some(id) =
                json.partition.filter(|id| !usize::try_from(*id).is_ok_and(|id| id < self.partition_count))
            {
                return Err(format!(
                    "line {}: the topic has no partition {id}: add it, or use --repartition",
                    self.line
                ));
            }
            visit(json.record(self.fixed_headers()), Some((&json, line)))?;
        }
        Ok(())
    }

    fn fixed_headers(&self) -> Vec<Header<'_>> {
        self.headers
            .iter()
            .map(|(name, value)| Header { key: name.as_bytes(), value: Some(value.as_bytes()) })
            .collect()
    }

    fn parse<'a>(&'a self, line: &'a [u8]) -> Result<NewRecord<'a>, String> {
        let mut rest = line;
        let mut headers = self.fixed_headers();
        if let Some(separator) = &self.headers_separator {
            let (header_text, after) = split(rest, separator).ok_or_else(|| self.missing("headers separator"))?;
            rest = after;
            for header in header_text.split(|byte| *byte == b',').filter(|header| !header.is_empty()) {
                let (key, value) = split(header, b":").ok_or_else(|| self.missing("`:` in a header"))?;
                headers.push(Header { key, value: self.nullable(value) });
            }
        }
        let key = match &self.key_separator {
            None => self.fixed_key.as_deref(),
            Some(separator) => {
                let (key, after) = split(rest, separator).ok_or_else(|| self.missing("key separator"))?;
                rest = after;
                self.nullable(key)
            }
        };
        Ok(NewRecord { key, value: self.nullable(rest), headers, partition: None, timestamp: None })
    }

    fn nullable<'a>(&self, text: &'a [u8]) -> Option<&'a [u8]> {
        Some(text).filter(|text| self.null_marker.as_deref() != Some(*text))
    }

    fn missing(&self, what: &str) -> String {
        format!("line {} has no {what}", self.line)
    }
}

/// Splits text at the first separator.
fn split<'a>(text: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let at = text.windows(separator.len().max(1)).position(|window| window == separator)?;
    Some((text.get(..at)?, text.get(at + separator.len()..)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader() -> LineReader {
        LineReader {
            headers_separator: Some(Bytes::from_static(b"|")),
            key_separator: Some(Bytes::from_static(b"::")),
            fixed_key: None,
            null_marker: Some(b"NULL".to_vec()),
            headers: Vec::new(),
            encoders: Encoders::default(),
            placement: Placement::default(),
            placement_warning: Once::new(),
            is_json: false,
            is_whole_file: false,
            keeps_partitions: false,
            partition_count: 1,
            partial: Vec::new(),
            ended_with_return: false,
            line: 0,
        }
    }

    fn read(reader: &mut LineReader, input: &[u8]) -> Result<Vec<String>, String> {
        let mut records = Vec::new();
        let text = |bytes: Option<&[u8]>| bytes.map_or("null".into(), |it| String::from_utf8_lossy(it).into_owned());
        reader.read(input, |_, record| {
            let header = |header: &Header<'_>| format!("{}={}", text(Some(header.key)), text(header.value));
            let headers: Vec<String> = record.headers.iter().map(header).collect();
            records.push(format!("{} {} {}", headers.join(","), text(record.key), text(record.value)));
        })?;
        Ok(records)
    }

    #[test]
    fn a_line_ends_with_a_line_feed_a_carriage_return_or_both() {
        let input = b"a\rb\r\n\nc\r\rd\n\re";
        for cut in 1..input.len() {
            let mut reader = LineReader { headers_separator: None, key_separator: None, ..reader() };
            let parts = [&input[..cut], &input[cut..], b""].map(|part| read(&mut reader, part).unwrap());
            assert_eq!(parts.concat().join("|").replace(" null ", ""), "a|b||c||d||e", "{cut}");
        }
    }

    #[test]
    fn lines_have_headers_key_and_value() {
        let mut reader = reader();
        assert_eq!(read(&mut reader, b"a:1,b:2|key::value\r\n|k::NU").unwrap(), ["a=1,b=2 key value"]);
        assert_eq!(read(&mut reader, b"LL\n|::").unwrap(), [" k null"]);
        assert_eq!(read(&mut reader, b"").unwrap(), ["  "]);
        assert_eq!(read(&mut reader, b""), Ok(Vec::new()));
        assert_eq!(read(&mut reader, b"|no key\n"), Err("line 4 has no key separator".to_owned()));
        assert_eq!(read(&mut reader, b"\n \n"), Ok(Vec::new()));
    }
}
