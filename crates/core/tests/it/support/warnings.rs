//! Collects log messages.

use std::fmt::Debug;
use std::sync::{Arc, Once};

use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::subscriber::DefaultGuard;
use tracing::{Event, Level, Metadata, Subscriber, span};

/// Sends the log of this thread to `subscriber`, until the guard is dropped.
pub fn subscribe(subscriber: impl Subscriber + Send + Sync) -> DefaultGuard {
    // While a process has only one subscriber, `tracing` asks the first thread that reaches a log
    // statement whether it is enabled, and caches the result. Another test could then disable it.
    // With a second subscriber, `tracing` asks each time.
    static SECOND: Once = Once::new();
    SECOND.call_once(|| {
        tracing::subscriber::set_global_default(Silent).expect("the only global subscriber");
    });
    tracing::subscriber::set_default(subscriber)
}

/// Receives nothing. Unlike `NoSubscriber`, it keeps the maximum level off, so no thread caches a
/// result before the second one exists.
struct Silent;

impl Subscriber for Silent {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        false
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::OFF)
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn event(&self, _: &Event<'_>) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}

/// Collects the messages of warnings.
#[derive(Clone, Default)]
pub struct Warnings(pub Arc<Mutex<Vec<String>>>);

impl Visit for Warnings {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() == "message" {
            self.0.lock().push(format!("{value:?}"));
        }
    }
}

impl Subscriber for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= Level::WARN
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    /// Ignores the messages that the `milena` command hides.
    fn event(&self, event: &Event<'_>) {
        if event.metadata().target() != "milena_core::bootstrap" {
            event.record(&mut self.clone());
        }
    }

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}
