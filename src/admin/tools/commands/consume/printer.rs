//! Prints records to stdout.

use client::consumer::{ConsumedRecord, Sink};
use decoding::Detail;

use super::decoder::RecordDecoder;
use super::format::{Format, JsonRecord, Style};
use crate::frame::error::ToolError;
use crate::frame::report::{Report, write_stdout};

/// Decodes and formats records, and holds their text until it is flushed.
pub struct Printer {
    pub decoder: RecordDecoder,
    /// `None` for JSON lines.
    format: Option<(Format, Style)>,
    out: Vec<u8>,
}

impl Printer {
    pub fn new(decoder: RecordDecoder, format: Option<(Format, Style)>) -> Self {
        Self { decoder, format, out: Vec::new() }
    }

    /// Returns the report of a command that has printed its records. The command has failed if some records could not
    /// be decoded.
    pub fn report(&self) -> Report {
        Report::printed().failed_if(self.decoder.has_failed())
    }
}

impl Sink for Printer {
    type Error = ToolError;

    fn write(&mut self, record: ConsumedRecord<'_>) {
        let detail = if self.format.is_some() { Detail::Plain } else { Detail::Branches };
        let decoded = self.decoder.texts(&record, detail);
        match &self.format {
            Some((format, style)) => format.write(record, &decoded, style, &mut self.out),
            None => JsonRecord::consumed(&record).write(self.decoder.decoders, decoded, &mut self.out),
        }
    }

    fn flush(&mut self) -> Result<bool, ToolError> {
        let is_open = write_stdout(&self.out)?;
        self.out.clear();
        Ok(is_open)
    }
}
