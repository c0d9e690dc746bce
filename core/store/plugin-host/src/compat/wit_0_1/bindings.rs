//! Rust types and functions generated from `plugin.wit`.

wasmtime::component::bindgen!({
    path: "src/compat/wit_0_1/plugin.wit",
    world: "adapted",
    exports: { default: async },
});

pub(super) use self::{
    exports::strongroom::plugin::{provider, seal, storage},
    strongroom::plugin::types,
};
