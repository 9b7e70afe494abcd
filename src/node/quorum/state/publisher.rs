//! Publishes metadata images. A single callback, the *listener* (Kafka's `MetadataPublisher`), receives every image, in
//! order. Any number of watchers see only the latest one.

use std::sync::Arc;

use host::sync::Mutex;
use model::Offset;
use tokio::sync::watch;

use super::metadata_state_machine::{AppliedImage, MetadataStateMachine};
use crate::status::Status;

/// Receives each new image, in order, before the submitter of the change gets its reply.
pub(crate) type OnApplied = Box<dyn FnMut(&AppliedImage) + Send>;

/// Publisher of images to the listener and the watchers.
pub(crate) struct ImagePublisher {
    /// The end offset of the image that was current when the listener subscribed, and the listener itself.
    on_applied: Mutex<Option<(Offset, OnApplied)>>,
    images: watch::Sender<AppliedImage>,
    /// The newest image. Unlike `images`, it may have records that are not stored yet; see [`crate::Lookahead`].
    newest: watch::Sender<AppliedImage>,
    /// True while the image in `newest` has records that may not be on the disk yet. It is cleared once the image of
    /// the stored records ends with the same batch as `newest`. Take this lock before changing `newest`.
    is_ahead: Mutex<bool>,
    status: Arc<watch::Sender<Status>>,
}

impl ImagePublisher {
    pub(crate) fn new(first: AppliedImage, status: Arc<watch::Sender<Status>>) -> Self {
        let (images, newest) = (watch::Sender::new(first.clone()), watch::Sender::new(first));
        Self { on_applied: Mutex::new(None), images, newest, is_ahead: Mutex::new(false), status }
    }

    /// Sets the listener and returns the current image. The listener is called only for later images.
    pub(crate) fn subscribe(&self, state_machine: &Mutex<MetadataStateMachine>, on_applied: OnApplied) -> AppliedImage {
        // Hold the lock until the listener is set, so that no entry is applied in between.
        let state_machine = state_machine.lock();
        let applied = state_machine.applied();
        *self.on_applied.lock() = Some((applied.end, on_applied));
        applied
    }

    /// Returns a receiver that watches the latest image.
    pub(crate) fn watch(&self) -> watch::Receiver<AppliedImage> {
        self.images.subscribe()
    }

    /// Does the same as [`Self::watch`], but the receiver also sees images that are not stored yet.
    pub(crate) fn watch_newest(&self) -> watch::Receiver<AppliedImage> {
        self.newest.subscribe()
    }

    /// Publishes an image that is not stored yet, to the receivers of `watch_newest` only. Does nothing unless the
    /// image is later than the newest one.
    pub(crate) fn publish_ahead(&self, applied: AppliedImage) {
        let mut is_ahead = self.is_ahead.lock();
        if applied.end > self.newest.borrow().end {
            *is_ahead = applied.last_batch() != self.images.borrow().last_batch();
            self.newest.send_replace(applied);
        }
    }

    /// Returns true if the newest image has records that may not be in the log on disk. This stays true until the
    /// stored image ends with the same batch as the newest image. A higher end offset on disk proves nothing, because
    /// the controllers may have lost those records and written others at the same offsets.
    pub(crate) fn is_ahead(&self) -> bool {
        *self.is_ahead.lock()
    }

    /// Reports that the node cannot go on.
    pub(crate) fn fail(&self, reason: &str) {
        self.status.send_modify(|status| status.failure = Some(reason.into()));
    }

    /// Publishes a new image. Images must be published in offset order.
    pub(crate) fn publish(&self, applied: AppliedImage) {
        // The listener may have subscribed after this image was applied. In that case it already has the changes, so do
        // not call it.
        if let Some((_, on_applied)) = self.on_applied.lock().as_mut().filter(|(after, _)| applied.end > *after) {
            on_applied(&applied);
        }
        let end = applied.end;
        let mut is_ahead = self.is_ahead.lock();
        *is_ahead &= applied.last_batch() != self.newest.borrow().last_batch();
        if !*is_ahead {
            self.newest.send_replace(applied.clone());
        }
        self.images.send_replace(applied);
        drop(is_ahead);
        // Update the status last. The update wakes tasks that wait for this offset, and they must see the new image.
        self.status.send_modify(|status| status.end = end);
    }
}
