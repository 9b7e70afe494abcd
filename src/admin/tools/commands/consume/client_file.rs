//! Applies a client's file to `ottla consume`.

use super::{ConsumeArgs, IsolationLevel};
use crate::frame::connect::Behaviour;
use crate::frame::error::ToolError;
use crate::frame::report::note;

impl ConsumeArgs {
    /// Takes from the file what the options leave open. The file's `group.id` is not among that: only `--group` joins a
    /// group.
    ///
    /// # Errors
    /// The file has a setting that the command cannot obey.
    pub(super) fn obey(&mut self, file: &Behaviour) -> Result<(), ToolError> {
        if self.share.is_some() {
            if file.is_read_committed()? == Some(true) {
                return Err(file.refusal("isolation.level", "a share group has the config share.isolation.level"));
            }
            if file.commits()? == Some(false) {
                return Err(file.refusal("enable.auto.commit", "--share acknowledges each record that it prints"));
            }
            return Ok(());
        }
        if self.isolation_level.is_none() {
            self.isolation_level = match file.is_read_committed()? {
                Some(true) => Some(IsolationLevel::ReadCommitted),
                Some(false) => Some(IsolationLevel::ReadUncommitted),
                None => None,
            };
        }
        if self.group.is_none() {
            return Ok(());
        }
        // A member commits its start at once. With another start than the file's, the application would skip records.
        if self.from.is_none() && !self.from_beginning {
            self.from = file.offset_reset()?;
        }
        self.never_commits = file.commits()? == Some(false);
        if self.never_commits {
            note("note: the group's offsets stay as they are, because the client's file has enable.auto.commit=false");
        }
        Ok(())
    }
}
