//! Compiles a component, and reports the progress while that takes long.

use std::{
    any::Any,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    time::Duration,
};

use cranelift_codegen::timing::{Pass, Profiler, set_thread_profiler};
use rayon_core::ThreadPoolBuilder;
use wasmparser::{Parser, Payload};
use wasmtime::{Engine, component::Component};

use crate::progress;

/// Time before the first progress report, and between two of them.
const REPORT_PERIOD: Duration = Duration::from_secs(5);

/// Counts the functions that the compiler has begun. wasmtime has no progress callback.
struct FunctionCounter(Arc<AtomicUsize>);

impl Profiler for FunctionCounter {
    fn start_pass(&self, pass: Pass) -> Box<dyn Any> {
        if pass == Pass::wasm_translate_function {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
        Box::new(())
    }
}

/// Compiles the component of the plugin `name`, or reads its code from the engine's cache.
pub(crate) fn compile(name: &str, engine: &Engine, bytes: &[u8]) -> wasmtime::Result<Component> {
    compile_reporting(engine, bytes, REPORT_PERIOD, |begun, total| {
        progress::report(&format!("compiling the plugin {name:?}: {begun} of {total} functions"));
    })
}

/// Compiles a component on a new thread pool. After each `period`, calls `report` with the number
/// of functions that the compiler has begun, and their total.
fn compile_reporting(
    engine: &Engine,
    bytes: &[u8],
    period: Duration,
    mut report: impl FnMut(usize, usize),
) -> wasmtime::Result<Component> {
    let payloads = Parser::new(0).parse_all(bytes);
    let total = payloads.filter(|it| matches!(it, Ok(Payload::CodeSectionEntry(_)))).count();

    // wasmtime compiles on the threads of the pool from which it is called.
    let begun = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&begun);
    let pool = ThreadPoolBuilder::new()
        .thread_name(|_| "plugin-compiler".to_owned())
        .start_handler(move |_| {
            set_thread_profiler(Box::new(FunctionCounter(Arc::clone(&counter))));
        })
        .build()?;

    pool.in_place_scope(|scope| {
        let (sender, result) = mpsc::channel();
        scope.spawn(move |_| drop(sender.send(Component::new(engine, bytes))));
        loop {
            match result.recv_timeout(period) {
                // The count can exceed the total, because wasmtime also compiles a few functions of
                // its own.
                Err(RecvTimeoutError::Timeout) => {
                    report(begun.load(Ordering::Relaxed).min(total), total);
                }
                finished => return finished?,
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use std::{fs, time::Duration};

    use super::compile_reporting;
    use crate::wasm::engine::engine;

    /// Also fails if our version of Cranelift differs from wasmtime's.
    #[test]
    fn the_progress_counts_compiled_functions() {
        let bytes = fs::read("../../../tests/components/storage-file.wasm").unwrap();
        let mut reports = Vec::new();
        let record = |begun, total| reports.push((begun, total));

        compile_reporting(&engine(None).unwrap(), &bytes, Duration::from_millis(1), record)
            .unwrap();

        assert!(reports.is_sorted());
        assert!(reports.iter().any(|(begun, total)| (1..*total).contains(begun)), "{reports:?}");
    }
}
