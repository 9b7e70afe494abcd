//! Reads and writes zstd frames, and reuses the library's contexts.
//!
//! A context allocates megabytes with the C library's allocator. musl maps and unmaps memory for each allocation of
//! that size, which takes longer than processing a small batch.

use std::io::{self, Read, Write};
use std::sync::Mutex;

use zstd::zstd_safe::{CCtx, CParameter, DCtx, DParameter, InBuffer, OutBuffer, ResetDirective, get_error_name};

/// The maximum number of idle contexts that are kept, for decoding and for encoding each.
const MAX_IDLE: usize = 8;
/// A context that is larger than this is freed instead of kept. Contexts for the default compression level fit.
const MAX_IDLE_BYTES: usize = 4 << 20;
/// The minimum free space in the output buffer before each step of a compression.
const OUTPUT_STEP: usize = 4096;

static DECODERS: Idle<DCtx<'static>> = Idle(Mutex::new(Vec::new()));
static ENCODERS: Idle<CCtx<'static>> = Idle(Mutex::new(Vec::new()));

/// A pool of idle contexts.
struct Idle<T>(Mutex<Vec<T>>);

impl<T> Idle<T> {
    fn take(&self) -> Option<T> {
        self.0.lock().ok()?.pop()
    }

    fn put(&self, bytes: usize, context: T) {
        if bytes <= MAX_IDLE_BYTES
            && let Ok(mut idle) = self.0.lock()
            && idle.len() < MAX_IDLE
        {
            idle.push(context);
        }
    }
}

/// Decompresses one frame or more.
pub(super) struct Reader<'a> {
    /// `None` once the last frame has ended.
    context: Option<DCtx<'static>>,
    input: InBuffer<'a>,
}

impl<'a> Reader<'a> {
    /// Creates a reader. `max_window_log` lowers the library's limit on the window size of a frame.
    pub(super) fn new(bytes: &'a [u8], max_window_log: Option<u32>) -> io::Result<Self> {
        let mut context = DECODERS.take().or_else(DCtx::try_create).ok_or(io::ErrorKind::OutOfMemory)?;
        context.reset(ResetDirective::SessionAndParameters).map_err(error)?;
        if let Some(log) = max_window_log {
            context.set_parameter(DParameter::WindowLogMax(log)).map_err(error)?;
        }
        Ok(Self { context: Some(context), input: InBuffer::around(bytes) })
    }

    fn end(&mut self) {
        if let Some(context) = self.context.take() {
            DECODERS.put(context.sizeof(), context);
        }
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        let mut output = OutBuffer::around(buffer);
        while output.pos() == 0
            && let Some(context) = &mut self.context
        {
            let has_frame_ended = context.decompress_stream(&mut output, &mut self.input).map_err(error)? == 0;
            let has_input_ended = self.input.pos == self.input.src.len();
            if has_input_ended && has_frame_ended {
                self.end();
            } else if has_input_ended && output.pos() == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(output.pos())
    }
}

impl Drop for Reader<'_> {
    fn drop(&mut self) {
        self.end();
    }
}

/// Appends one frame to a buffer.
pub(super) struct Writer {
    context: CCtx<'static>,
    out: Vec<u8>,
}

impl Writer {
    pub(super) fn new(out: Vec<u8>, level: i32) -> io::Result<Self> {
        let mut context = ENCODERS.take().or_else(CCtx::try_create).ok_or(io::ErrorKind::OutOfMemory)?;
        context.reset(ResetDirective::SessionAndParameters).map_err(error)?;
        context.set_parameter(CParameter::CompressionLevel(level)).map_err(error)?;
        Ok(Self { context, out })
    }

    pub(super) fn finish(mut self) -> io::Result<Vec<u8>> {
        while self.context.end_stream(&mut room_in(&mut self.out)).map_err(error)? > 0 {}
        ENCODERS.put(self.context.sizeof(), self.context);
        Ok(self.out)
    }
}

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut input = InBuffer::around(bytes);
        while input.pos < bytes.len() {
            self.context.compress_stream(&mut room_in(&mut self.out), &mut input).map_err(error)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn room_in(out: &mut Vec<u8>) -> OutBuffer<'_, Vec<u8>> {
    out.reserve(OUTPUT_STEP);
    let end = out.len();
    OutBuffer::around_pos(out, end)
}

fn error(code: usize) -> io::Error {
    io::Error::other(get_error_name(code))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(text: &str, level: i32) -> Vec<u8> {
        let mut writer = Writer::new(Vec::new(), level).unwrap();
        writer.write_all(text.as_bytes()).unwrap();
        writer.finish().unwrap()
    }

    fn read(bytes: &[u8], max_window_log: Option<u32>) -> Option<String> {
        io::read_to_string(Reader::new(bytes, max_window_log).unwrap()).ok()
    }

    #[test]
    fn a_context_keeps_nothing_of_its_last_use() {
        let text: String = (0..60_000).map(|number| number.to_string()).collect();
        let frame = written(&text, 3);
        assert_ne!(written(&text, 1), frame);
        assert_eq!(written(&text, 3), zstd::encode_all(text.as_bytes(), 3).unwrap());
        for (refused, max_window_log) in [(&frame[..frame.len() - 1], None), (&frame[..], Some(10)), (&[][..], None)] {
            assert_eq!(read(refused, max_window_log), None);
            assert_eq!(read(&frame.repeat(2), None), Some(text.repeat(2)));
        }
    }

    #[test]
    fn only_a_few_small_contexts_are_kept() {
        let idle = Idle(Mutex::default());
        idle.put(MAX_IDLE_BYTES + 1, 0);
        assert_eq!(idle.take(), None);
        (0..2 * MAX_IDLE).for_each(|context| idle.put(MAX_IDLE_BYTES, context));
        assert_eq!(std::iter::from_fn(|| idle.take()).count(), MAX_IDLE);
    }
}
