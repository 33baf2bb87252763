//! [`SecurityWarningsOnce`]: logs each warning about TLS and SASL only once.

use std::collections::HashSet;

use parking_lot::Mutex;
use tracing::callsite::Identifier;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// The log target of the client's security warnings, such as the one about an unencrypted login.
const TARGET: &str = "milena::security";

/// Drops repeated security warnings. Each client warns about its settings when it is built, but a
/// command has several clients, and `milena ui` builds one for each search.
#[derive(Default)]
pub(crate) struct SecurityWarningsOnce {
    logged: Mutex<HashSet<Identifier>>,
}

impl<S: Subscriber> Layer<S> for SecurityWarningsOnce {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        let is_warning = *metadata.level() == Level::WARN && metadata.target().starts_with(TARGET);
        !is_warning || self.logged.lock().insert(metadata.callsite())
    }
}
