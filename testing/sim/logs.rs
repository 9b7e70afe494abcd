//! Passes the log messages of simulated nodes to the journal.

use std::fmt::{self, Write};
use std::sync::Arc;

use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use crate::journal::Journal;
use crate::rare::Rare;

pub struct Listener(pub Arc<Journal>);

/// Makes the panic of a simulated process a message in its log. Its world reports it, unless the process was dead.
pub fn log_panics() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| match host::simulation::current() {
        Some(_) => tracing::error!("{panic}"),
        None => print(panic),
    }));
}

impl Subscriber for Listener {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= Level::DEBUG && !metadata.target().starts_with("openraft")
    }

    fn event(&self, event: &Event<'_>) {
        let Some(machine) = host::simulation::current().filter(|machine| machine.is_running()) else { return };
        let (mut message, mut fields) = (String::new(), String::new());
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _ = match field.name() {
                "message" => write!(message, "{value:?}"),
                name if self.0.has_story() || *event.metadata().level() == Level::WARN => {
                    write!(fields, " {name}={value:?}")
                }
                _ => Ok(()),
            };
        });
        if let Some(event) = Rare::logged_as(&message) {
            self.0.count(event);
        }
        if message.starts_with("the mirror cannot go on") {
            self.0.note_mirror_failure(fields.clone());
        }
        self.0.tell(machine.name(), format_args!("{} {message}{fields}", event.metadata().level()));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
