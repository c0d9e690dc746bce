//! Rust types and functions generated from `wit/`, for all of our interfaces. A component exports
//! some of them.

wasmtime::component::bindgen!({
    inline: "
        package strongroom:server;
        world any {
            include strongroom:plugin/host@0.2.0;
            export strongroom:plugin/provider@0.2.0;
            export strongroom:plugin/provider-extras@0.2.0;
            export strongroom:plugin/storage@0.2.0;
            export strongroom:plugin/ha-lock@0.2.0;
            export strongroom:plugin/seal@0.2.0;
        }
    ",
    path: "../../../wit",
    world: "strongroom:server/any",
    exports: { default: async },
});

pub(crate) use self::{
    exports::strongroom::plugin::{ha_lock, provider, provider_extras, seal, storage},
    strongroom::plugin::{clock, log, metrics, random, types},
};
