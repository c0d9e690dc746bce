//! Sends `tracing` events and panics of the plugin to the server's log.

use std::fmt::{self, Write as _};

use tracing::{
    Event, Level, Metadata, Subscriber,
    field::{Field, Visit},
    span,
};

use crate::{abi, native::host};

/// Subscriber that sends the plugin's log events to the server. Spans are ignored.
struct HostLog;

/// Installs the `tracing` subscriber and the panic hook of this native plugin. A library has its
/// own copies of the standard library and of `tracing`, so this does not affect the server.
pub(super) fn install() {
    let _ = tracing::subscriber::set_global_default(HostLog);
    std::panic::set_hook(Box::new(|panic| {
        // Without the payload, which may contain a secret.
        let location = panic.location().map(ToString::to_string).unwrap_or_default();
        if let Some(host) = host() {
            host.log(abi::LOG_ERROR, "panic", &format!("the plugin panicked at {location}"));
        }
    }));
}

impl Subscriber for HostLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && host().is_some_and(|it| it.log_enabled(abi_level(metadata.level())))
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = Line::default();
        event.record(&mut line);
        let metadata = event.metadata();
        if let Some(host) = host() {
            let text = format!("{}{}", line.message, line.fields);
            host.log(abi_level(metadata.level()), metadata.target(), &text);
        }
    }

    fn new_span(&self, _span: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _span: &span::Id, _values: &span::Record<'_>) {}

    fn record_follows_from(&self, _span: &span::Id, _follows: &span::Id) {}

    fn enter(&self, _span: &span::Id) {}

    fn exit(&self, _span: &span::Id) {}
}

/// The message and the fields of a log event.
#[derive(Default)]
struct Line {
    message: String,
    fields: String,
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a string cannot fail.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

fn abi_level(level: &Level) -> u32 {
    match *level {
        Level::ERROR => abi::LOG_ERROR,
        Level::WARN => abi::LOG_WARN,
        Level::INFO => abi::LOG_INFO,
        Level::DEBUG => abi::LOG_DEBUG,
        Level::TRACE => abi::LOG_TRACE,
    }
}
