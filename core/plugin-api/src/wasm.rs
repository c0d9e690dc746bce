//! The plugin's side of the WIT interfaces: exports a [`Provider`] from a WASM component.
//!
//! An instance of a component has one thread and one open provider. Each exported function runs the
//! provider's future to its end before it returns.
//!
//! - `bindings.rs`: code generated from `wit/`, one module per interface.
//! - `calls.rs`: the exported functions. `convert.rs`: conversion between WIT and Rust types.
//! - `run.rs`: runs a future to its end.

#[doc(hidden)]
pub mod bindings;
mod calls;
mod convert;
mod run;

use crate::Provider;

/// The component that [`wasm_export!`](crate::wasm_export) defines for a provider.
#[doc(hidden)]
pub trait Component: 'static {
    /// Whether several instances of the plugin may be open on the same data at the same time.
    const SHAREABLE: bool;

    /// Creates the provider that the WASM component exports.
    fn provider() -> impl Provider + 'static;
}

/// Exports a provider from a WASM component. `contracts` contains the interfaces that the provider
/// implements: `storage`, `ha_lock`, `seal`.
///
/// `shareable` states whether several instances may be open on the same data at the same time. The
/// default is `false`. Set it to `true` only if an instance keeps no data in memory between calls.
///
/// ```ignore
/// plugin_api::wasm_export! { provider = MyProvider, contracts = [storage], shareable = true }
/// ```
#[macro_export]
macro_rules! wasm_export {
    (provider = $provider:expr, contracts = [$($contract:ident),+ $(,)?] $(,)?) => {
        $crate::wasm_export! {
            provider = $provider, contracts = [$($contract),+], shareable = false
        }
    };
    (
        provider = $provider:expr,
        contracts = [$($contract:ident),+ $(,)?],
        shareable = $shareable:expr $(,)?
    ) => {
        #[doc(hidden)]
        struct StrongroomComponent;

        impl $crate::wasm::Component for StrongroomComponent {
            const SHAREABLE: bool = $shareable;

            fn provider() -> impl $crate::Provider + 'static {
                $provider
            }
        }

        $crate::wasm::bindings::provider::export_provider!(
            StrongroomComponent with_types_in $crate::wasm::bindings::provider
        );
        $($crate::wasm_export_contract!($contract);)+
    };
}

/// Macro that exports one provider interface, such as `storage`, from a WASM component.
#[doc(hidden)]
#[macro_export]
macro_rules! wasm_export_contract {
    (storage) => {
        $crate::wasm::bindings::storage::export_storage!(
            StrongroomComponent with_types_in $crate::wasm::bindings::storage
        );
    };
    (ha_lock) => {
        $crate::wasm::bindings::ha_lock::export_ha_lock!(
            StrongroomComponent with_types_in $crate::wasm::bindings::ha_lock
        );
    };
    (seal) => {
        $crate::wasm::bindings::seal::export_seal!(
            StrongroomComponent with_types_in $crate::wasm::bindings::seal
        );
    };
}
