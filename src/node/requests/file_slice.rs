//! Parts of responses that are sent from files.

/// A range of a log segment file, sent to a socket without copying.
#[derive(Debug)]
pub struct FileSlice(pub storage::log::Slice);

impl wire::Slice for FileSlice {
    fn len(&self) -> usize {
        self.0.len as usize
    }
}
