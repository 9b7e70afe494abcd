//! Reports any error that the process keeps logging as a lasting failure.

use std::time::Duration;

use host::troubles::Trouble;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};
use tracing_subscriber::layer::Context;

/// The usual longest pause before a task tries again.
const PAUSE: Duration = Duration::from_secs(5);

pub(super) struct RepeatedErrors;

impl<S: Subscriber> Layer<S> for RepeatedErrors {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (place, mut text) = (event.metadata(), String::new());
        if *place.level() == Level::ERROR && DefaultFields::new().format_fields(Writer::new(&mut text), event).is_ok() {
            Trouble::Logged.recurs(format_args!("{}:{}", place.target(), place.line().unwrap_or(0)), text, PAUSE);
        }
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_error_that_is_logged_again_and_again_is_a_lasting_failure() {
        let _default = tracing::subscriber::set_default(tracing_subscriber::registry().with(RepeatedErrors));
        tracing::error!("once");
        for attempt in 0..3 {
            tracing::warn!("a client is wrong");
            tracing::error!(attempt, "it fails");
            host::task::sleep(PAUSE).await;
        }
        assert_eq!(Vec::from_iter(host::troubles::lasting().into_iter().map(|it| it.cause)), ["it fails attempt=2"]);
    }
}
