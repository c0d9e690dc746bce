//! Tests of log lines and metrics of plugins, and of their limits.

use std::fmt;

use parking_lot::Mutex;
use plugin_host::{ProviderKind, load};
use tracing::{
    Event, Metadata, Subscriber,
    field::{Field, Visit},
    span,
};

use crate::fixtures::{everything, faulty, op, open, spec, with_call_time};

static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Subscriber that adds all log events to `LINES`.
pub(crate) struct Recorder;

struct Text(String);

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.0.push_str(&format!("{}={value:?} ", field.name()));
    }
}

impl Subscriber for Recorder {
    fn enabled(&self, _metadata: &Metadata<'_>) -> bool {
        true
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = Text(String::new());
        event.record(&mut text);
        LINES.lock().push(text.0);
    }

    fn new_span(&self, _span: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _span: &span::Id, _values: &span::Record<'_>) {}
    fn record_follows_from(&self, _span: &span::Id, _follows: &span::Id) {}
    fn enter(&self, _span: &span::Id) {}
    fn exit(&self, _span: &span::Id) {}
}

/// Returns the log lines of one plugin.
pub(crate) fn lines(plugin: &str) -> Vec<String> {
    let own = format!("plugin=\"{plugin}\"");
    LINES.lock().iter().filter(|line| line.contains(&own)).cloned().collect()
}

#[tokio::test]
async fn logs() {
    let _ = tracing::subscriber::set_global_default(Recorder);
    let mut rust = spec(ProviderKind::Storage, &everything());
    rust.name = "talks".to_owned();
    let storage = open(&load(&rust).unwrap(), &[]).await.unwrap().storage.unwrap();
    storage.get(op(), "log").await.unwrap();
    storage.get(op(), "panic").await.unwrap_err();
    let logged = lines("talks").join("\n");
    for words in ["opened what=\"everything\"", "asked for key=\"log\"", "the plugin panicked at "]
    {
        assert!(logged.contains(words), "{logged} does not say {words}");
    }
    assert!(!logged.contains("secret"), "{logged}");

    let Some(path) = faulty(&[]) else { return };
    let mut flood = with_call_time(&path);
    flood.name = "floods".to_owned();
    flood.limits.call_time = std::time::Duration::from_secs(20);
    flood.limits.log_lines_per_second = 10;
    let storage = open(&load(&flood).unwrap(), &[]).await.unwrap().storage.unwrap();
    assert_eq!(storage.get(op(), "log").await.unwrap().unwrap().value, "log");
    assert_eq!(storage.get(op(), "metrics").await.unwrap().unwrap().value, "metrics");
    let logged = lines("floods");
    assert!((10..100).contains(&logged.len()), "{} lines", logged.len());
    assert!(logged.iter().all(|line| !line.contains('\n')));
    tokio::time::sleep(std::time::Duration::from_millis(1_100)).await;
    storage.get(op(), "metrics").await.unwrap();
    let logged = lines("floods").join("\n");
    assert!(logged.contains("dropped log lines of the plugin"), "{logged}");
    assert!(logged.contains("the plugin has too many series"), "{logged}");
}
