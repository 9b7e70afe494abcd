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
    /// As `images`, but it may be ahead of the disk; see [`crate::Lookahead`].
    newest: watch::Sender<AppliedImage>,
    status: Arc<watch::Sender<Status>>,
}

impl ImagePublisher {
    pub(crate) fn new(first: AppliedImage, status: Arc<watch::Sender<Status>>) -> Self {
        let (images, newest) = (watch::Sender::new(first.clone()), watch::Sender::new(first));
        Self { on_applied: Mutex::new(None), images, newest, status }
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

    /// As [`Self::watch`], with the images that are not stored yet.
    pub(crate) fn watch_newest(&self) -> watch::Receiver<AppliedImage> {
        self.newest.subscribe()
    }

    /// Publishes an image to the watchers of the newest one, unless they have a later one.
    pub(crate) fn publish_newest(&self, applied: AppliedImage) {
        self.newest.send_if_modified(|newest| {
            let is_newest = applied.end >= newest.end;
            if is_newest {
                *newest = applied;
            }
            is_newest
        });
    }

    /// Publishes a new image. Images must be published in offset order.
    pub(crate) fn publish(&self, applied: AppliedImage) {
        // The listener may have subscribed after this image was applied. In that case it already has the changes, so do
        // not call it.
        if let Some((_, on_applied)) = self.on_applied.lock().as_mut().filter(|(after, _)| applied.end > *after) {
            on_applied(&applied);
        }
        let end = applied.end;
        self.publish_newest(applied.clone());
        self.images.send_replace(applied);
        // Update the status last. The update wakes tasks that wait for this offset, and they must see the new image.
        self.status.send_modify(|status| status.end = end);
    }
}
