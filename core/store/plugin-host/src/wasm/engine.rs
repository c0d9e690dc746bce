//! The WASM engine of a plugin, and the timer thread that interrupts running guests.
//!
//! The timer advances the *epoch* of each engine. Compiled code checks the epoch regularly, and
//! yields to the async runtime once it has advanced far enough.

use std::{num::NonZeroUsize, sync::OnceLock, thread, time::Duration};

use parking_lot::Mutex;
use wasmtime::{Cache, Config, Engine, EngineWeak};

use crate::wasm::backtrace::FRAMES_MAX;

/// Period of the timer thread that interrupts WASM guests.
const TICK: Duration = Duration::from_millis(5);
/// Number of timer ticks after which a WASM guest yields, so that its time limit can be checked.
///
/// One tick would be too few, because the first one can come just after a call has begun.
/// Interrupting a short call would make all concurrent requests queue up for the instance.
pub(crate) const YIELD_TICKS: u64 = 2;
/// The stack size of WASM code, in bytes.
const STACK_BYTES: usize = 1 << 20;
/// The stack size of a call, in bytes: the WASM code and the host functions that it calls.
const CALL_STACK_BYTES: usize = 2 << 20;

/// The WASM engines that the timer thread interrupts.
static ENGINES: OnceLock<Mutex<Vec<EngineWeak>>> = OnceLock::new();

/// Creates a WASM engine, which keeps compiled code in the cache if there is one. Every plugin has
/// an engine of its own: plugins share no code and no tables.
///
/// Only synchronous components run on it: a pending call is cancelled by dropping it.
pub(crate) fn engine(cache: Option<Cache>) -> wasmtime::Result<Engine> {
    let mut config = Config::new();
    config
        .wasm_component_model(true)
        .concurrency_support(false)
        .epoch_interruption(true)
        .wasm_backtrace_max_frames(NonZeroUsize::new(FRAMES_MAX))
        .max_wasm_stack(STACK_BYTES)
        .async_stack_size(CALL_STACK_BYTES)
        .cache(cache);

    let engine = Engine::new(&config)?;
    timed_engines()?.lock().push(engine.weak());
    Ok(engine)
}

/// Returns the WASM engines that the timer thread interrupts. The first call starts the timer
/// thread.
fn timed_engines() -> wasmtime::Result<&'static Mutex<Vec<EngineWeak>>> {
    if let Some(engines) = ENGINES.get() {
        return Ok(engines);
    }

    thread::Builder::new().name("plugin-clock".to_owned()).spawn(run_timer)?;
    Ok(ENGINES.get_or_init(Mutex::default))
}

/// Runs the timer thread that interrupts WASM code.
fn run_timer() {
    loop {
        thread::sleep(TICK);

        let Some(engines) = ENGINES.get() else { continue };
        engines.lock().retain(|engine| {
            let Some(engine) = engine.upgrade() else { return false };
            engine.increment_epoch();
            true
        });
    }
}
