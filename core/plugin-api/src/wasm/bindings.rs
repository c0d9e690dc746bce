//! Code that `wit-bindgen` generates from `wit/`. Each interface has its own module, so that a
//! component exports only the interfaces that its provider implements.

/// WASM bindings for the shared types of the plugin interfaces, and for the server's log and
/// metrics functions.
pub mod host {
    wit_bindgen::generate!({
        inline: "
            package strongroom:guest-host;
            world guest-host {
                import strongroom:plugin/types@0.2.0;
                import strongroom:plugin/log@0.2.0;
                import strongroom:plugin/metrics@0.2.0;
            }
        ",
        path: "wit",
        world: "strongroom:guest-host/guest-host",
        generate_all,
    });

    pub use self::strongroom::plugin::{log, metrics, types};
}

/// Bindings that export the WIT interfaces `provider` and `provider-extras`. In a world of its own,
/// the second would import the first for its types, and no server provides that import.
pub mod provider {
    wit_bindgen::generate!({
        inline: "
            package strongroom:guest-provider;
            world guest-provider { include strongroom:plugin/extras@0.2.0; }
        ",
        path: "wit",
        world: "strongroom:guest-provider/guest-provider",
        with: { "strongroom:plugin/types@0.2.0": crate::wasm::bindings::host::types },
        pub_export_macro: true,
        export_macro_name: "export_provider",
    });

    pub use self::exports::strongroom::plugin::{
        provider::{Guest, Opened},
        provider_extras as extras,
    };
}

/// Bindings that export the WIT interface `storage`.
pub mod storage {
    wit_bindgen::generate!({
        inline: "
            package strongroom:guest-storage;
            world guest-storage { export strongroom:plugin/storage@0.2.0; }
        ",
        path: "wit",
        world: "strongroom:guest-storage/guest-storage",
        with: { "strongroom:plugin/types@0.2.0": crate::wasm::bindings::host::types },
        pub_export_macro: true,
        export_macro_name: "export_storage",
    });

    pub use self::exports::strongroom::plugin::storage::{Check, Entry, Guest, Page, Write};
}

/// Bindings that export the WIT interface `ha-lock`.
pub mod ha_lock {
    wit_bindgen::generate!({
        inline: "
            package strongroom:guest-ha-lock;
            world guest-ha-lock { export strongroom:plugin/ha-lock@0.2.0; }
        ",
        path: "wit",
        world: "strongroom:guest-ha-lock/guest-ha-lock",
        with: { "strongroom:plugin/types@0.2.0": crate::wasm::bindings::host::types },
        pub_export_macro: true,
        export_macro_name: "export_ha_lock",
    });

    pub use self::exports::strongroom::plugin::ha_lock::Guest;
}

/// Bindings that export the WIT interface `seal`.
pub mod seal {
    wit_bindgen::generate!({
        inline: "
            package strongroom:guest-seal;
            world guest-seal { export strongroom:plugin/seal@0.2.0; }
        ",
        path: "wit",
        world: "strongroom:guest-seal/guest-seal",
        with: { "strongroom:plugin/types@0.2.0": crate::wasm::bindings::host::types },
        pub_export_macro: true,
        export_macro_name: "export_seal",
    });

    pub use self::exports::strongroom::plugin::seal::{Blob, Guest, SealStatus};
}
