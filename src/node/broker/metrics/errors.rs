//! Counts the error codes in responses (`RequestMetrics.ErrorMeter`).

use std::collections::BTreeMap;
use std::sync::Arc;

use host::sync::Mutex;
use model::ErrorCode;
use requests::FileSlice;
use telemetry::{Page, metrics};
use wire::{ApiKey, EncodedResponse, ResponseLayout};

/// The counts by API key and error code.
#[derive(Default)]
pub struct Errors(Mutex<BTreeMap<(i16, i16), u64>>);

impl Errors {
    /// Counts the errors in a response when it is ready.
    pub fn count(
        self: &Arc<Self>,
        layout: ResponseLayout,
        response: EncodedResponse<FileSlice>,
    ) -> EncodedResponse<FileSlice> {
        if let EncodedResponse::Later(later) = response {
            let errors = self.clone();
            return EncodedResponse::Later(Box::pin(async move { errors.count(layout, later.await) }));
        }
        if let EncodedResponse::Ready(chunks) | EncodedResponse::Throttled(chunks, _) = &response {
            layout
                .for_each_error(chunks, &mut |code| *self.0.lock().entry((layout.api as i16, code)).or_default() += 1);
        }
        response
    }

    pub(super) fn write(&self, page: &mut Page) {
        let counts = self.0.lock().clone();
        let mut family = page.family(&metrics::ERRORS);
        for ((key, code), count) in counts {
            if let (Ok(api), Some(error)) = (ApiKey::try_from(key), ErrorCode::from_code(code)) {
                family.add(&[("request", &format!("{api:?}")), ("error", error.name())], count as f64);
            }
        }
    }
}
