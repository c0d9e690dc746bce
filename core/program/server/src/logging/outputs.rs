//! Passes each log event to the outputs that want it: standard error, the log file, and clients.

use std::io::{self, Write};

use config::LogFormat;
use tracing::{Event, Level, Metadata, level_filters::LevelFilter, span, subscriber::Interest};
use tracing_subscriber::{
    Layer, Registry,
    fmt::{self, MakeWriter},
    layer::Context,
};

use super::{standard_error, state};

type Formatter = Box<dyn Layer<Registry> + Send + Sync>;

/// The formatters of all outputs. An event is formatted only for the outputs that want it.
pub(super) struct Outputs {
    standard_error: Formatter,
    file: Formatter,
    text_streams: Formatter,
    json_streams: Formatter,
}

impl Outputs {
    pub(super) fn new(format: LogFormat, has_colours: bool) -> Self {
        let streams = |is_json| StreamWriter { is_json, level: Level::ERROR };
        // These formatters omit the spans, because `on_new_span` stores their fields only in the
        // format of the log file.
        let json = fmt::layer().json().with_current_span(false).with_span_list(false);
        Self {
            standard_error: formatter(format, has_colours, || LineWriter(standard_error::write)),
            file: formatter(format, false, || LineWriter(queue_for_file)),
            text_streams: formatter(LogFormat::Standard, false, streams(false)),
            json_streams: Box::new(json.with_writer(streams(true))),
        }
    }
}

fn formatter<W>(format: LogFormat, has_colours: bool, writer: W) -> Formatter
where
    W: for<'w> MakeWriter<'w> + Send + Sync + 'static,
{
    match format {
        LogFormat::Json => Box::new(fmt::layer().json().with_writer(writer)),
        LogFormat::Standard => Box::new(fmt::layer().with_writer(writer).with_ansi(has_colours)),
    }
}

/// The outputs that want an event or span.
struct Wanted {
    /// Standard error and the log file.
    by_log: bool,
    by_text_streams: bool,
    by_json_streams: bool,
}

impl Wanted {
    fn of(metadata: &Metadata<'_>) -> Self {
        let filters = state::filters();
        let level = *metadata.level();
        let target = metadata.target();
        let by_streams = |is_json| {
            level <= filters.streams.level(is_json) && level <= filters.levels.for_clients(target)
        };

        Self {
            by_log: level <= filters.levels.of_target(target),
            by_text_streams: by_streams(false),
            by_json_streams: by_streams(true),
        }
    }

    fn by_any(&self) -> bool {
        self.by_log || self.by_text_streams || self.by_json_streams
    }
}

impl Layer<Registry> for Outputs {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if Wanted::of(metadata).by_any() { Interest::always() } else { Interest::never() }
    }

    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, Registry>) -> bool {
        Wanted::of(metadata).by_any()
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        let filters = state::filters();
        Some(
            filters.levels.max().max(filters.streams.level(false)).max(filters.streams.level(true)),
        )
    }

    // The formatters share the fields of a span, so the one without colours stores them.
    fn on_new_span(&self, fields: &span::Attributes<'_>, id: &span::Id, cx: Context<'_, Registry>) {
        self.file.on_new_span(fields, id, cx);
    }

    fn on_record(&self, id: &span::Id, fields: &span::Record<'_>, cx: Context<'_, Registry>) {
        self.file.on_record(id, fields, cx);
    }

    fn on_event(&self, event: &Event<'_>, cx: Context<'_, Registry>) {
        // A rehearsed start (`startup/rehearsal.rs`) runs quietly, and must not repeat the lines of
        // the real start. The catalog is exempt, because it warns only once of each unknown
        // setting.
        if plugin_host::is_quiet() && !event.metadata().target().starts_with("plugin_host::catalog")
        {
            return;
        }

        // A task that sealing or a step-down has interrupted fails as expected.
        if *event.metadata().level() <= Level::WARN && node::is_interrupted() {
            return;
        }

        let Wanted { by_log, by_text_streams, by_json_streams } = Wanted::of(event.metadata());
        let by_file = by_log && state::file().is_some();
        for (is_wanted, output) in [
            (by_file, &self.file),
            (by_log, &self.standard_error),
            (by_text_streams, &self.text_streams),
            (by_json_streams, &self.json_streams),
        ] {
            if is_wanted {
                output.on_event(event, cx.clone());
            }
        }
    }
}

fn queue_for_file(line: &[u8]) {
    if let Some(file) = state::file().as_ref() {
        file.queue.push(line);
    }
}

/// Writer that passes lines to a function. A formatter writes each line with one call.
struct LineWriter(fn(&[u8]));

impl Write for LineWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        (self.0)(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writer that queues a line for the clients that want its level and format.
#[derive(Clone, Copy)]
struct StreamWriter {
    is_json: bool,
    level: Level,
}

impl MakeWriter<'_> for StreamWriter {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        *self
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> Self {
        Self { level: *metadata.level(), ..*self }
    }
}

impl Write for StreamWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        state::filters().streams.send(self.level, self.is_json, line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
