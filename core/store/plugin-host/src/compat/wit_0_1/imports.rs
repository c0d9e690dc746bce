//! The functions of the host for components of WIT 0.1. Only the version in their names differs.

use wasmtime::{StoreContextMut, component::Linker};

use crate::wasm::{
    bindings::{clock::Host as _, log, log::Host as _, metrics::Host as _, random::Host as _},
    host_state::HostState,
};

type Context<'a> = StoreContextMut<'a, HostState>;
type Pairs = Vec<(String, String)>;

/// Adds the host's interfaces of WIT 0.1 to a linker.
pub(crate) fn add_to_linker(linker: &mut Linker<HostState>) -> wasmtime::Result<()> {
    linker.instance("strongroom:plugin/types@0.1.0")?;

    let mut log = linker.instance("strongroom:plugin/log@0.1.0")?;
    log.func_wrap("enabled", |mut cx: Context<'_>, (level,): (log::Level,)| {
        Ok((cx.data_mut().enabled(level),))
    })?;
    log.func_wrap("emit", |mut cx: Context<'_>, (level, message, fields)| {
        cx.data_mut().emit(level, message, fields);
        Ok(())
    })?;

    let mut metrics = linker.instance("strongroom:plugin/metrics@0.1.0")?;
    metrics.func_wrap(
        "add",
        |mut cx: Context<'_>, (name, labels, delta): (String, Pairs, u64)| {
            cx.data_mut().add(name, labels, delta);
            Ok(())
        },
    )?;
    for (function, record) in [
        ("set", HostState::set as fn(&mut HostState, String, Pairs, f64)),
        ("observe", HostState::observe),
    ] {
        metrics.func_wrap(function, move |mut cx: Context<'_>, (name, labels, value)| {
            record(cx.data_mut(), name, labels, value);
            Ok(())
        })?;
    }

    let mut clock = linker.instance("strongroom:plugin/clock@0.1.0")?;
    clock.func_wrap("now-ns", |mut cx: Context<'_>, (): ()| Ok((cx.data_mut().now_ns(),)))?;

    let mut random = linker.instance("strongroom:plugin/random@0.1.0")?;
    random.func_wrap("draw", |mut cx: Context<'_>, (length,): (u16,)| {
        Ok((cx.data_mut().draw(length),))
    })
}
