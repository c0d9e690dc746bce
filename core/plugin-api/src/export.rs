//! The macro `export!`, which builds a plugin from a provider.

/// Exports a provider as a plugin. Call the macro once, in the root module of the plugin's crate.
///
/// The features of the plugin's crate select the form:
///
/// | feature in `Cargo.toml` | result |
/// |---|---|
/// | `native = ["plugin-api/native"]` | a native library (with `crate-type = ["cdylib"]`) |
/// | `wasm = ["plugin-api/wasm"]`, WASM target | a WASM component |
/// | none | no exports; the provider can be linked into the server |
///
/// `kinds` contains `storage`, `ha_lock` or `seal`. The manifest takes its
/// version from the plugin's crate. The texts are literals without `"` and `\`.
///
/// ```
/// # use plugin_api::{Opened, Provider, Result, Settings, async_trait};
/// # struct Nothing;
/// # #[async_trait]
/// # impl Provider for Nothing {
/// #     fn name(&self) -> &str { "nothing" }
/// #     async fn open(&self, settings: Settings) -> Result<Opened> { Ok(Opened::default()) }
/// # }
/// use plugin_api::{Declaration, Setting, settings::required};
///
/// const SETTINGS: &[Setting] = &[required("token", "The API token.").secret()];
/// const DECLARATION: Declaration = Declaration::new("Stores nothing.", SETTINGS);
///
/// plugin_api::export! {
///     provider = Nothing,
///     manifest = {
///         name: "nothing",
///         kinds: [storage],
///         license: "Apache-2.0",
///         description: "A storage that has nothing.",
///     },
///     declaration = DECLARATION,
/// }
/// ```
///
/// `declaration` is optional. Pass the constant that
/// [`Provider::declaration`](crate::Provider::declaration) returns.
///
/// `shareable = true` at the end lets the server open several instances of a component on
/// the same data. Set it only if an instance keeps no data in memory between calls.
#[macro_export]
macro_rules! export {
    (@optional) => { None };
    (@optional $value:expr) => { Some($value) };
    (
        provider = $provider:expr,
        manifest = { $($manifest:tt)* }
        $(, declaration = $declaration:expr)? $(,)?
    ) => {
        $crate::export! {
            provider = $provider,
            manifest = { $($manifest)* },
            $(declaration = $declaration,)?
            shareable = false
        }
    };
    (
        provider = $provider:expr,
        manifest = {
            name: $name:literal,
            kinds: [$kind:ident $(, $kinds:ident)* $(,)?],
            license: $license:literal,
            description: $description:literal $(,)?
        },
        $(declaration = $declaration:expr,)?
        shareable = $shareable:expr $(,)?
    ) => {
        #[allow(unexpected_cfgs, reason = "the plugin's crate need not have both features")]
        const _: () = {
            #[allow(dead_code, reason = "a linked provider has no manifest")]
            const SR_DECLARED: Option<$crate::Declaration> =
                $crate::export!(@optional $($declaration)?);

            #[cfg(all(feature = "native", not(target_family = "wasm")))]
            const _: () = {
                #[cfg(panic = "abort")]
                compile_error!(
                    "build the plugin with panic = \"unwind\", so that a panic ends only one call"
                );

                const TEXT: &str = $crate::manifest_text!(
                    [$name, $license, $description] [$kind $(, $kinds)*]
                    [",\"abi\":\"0.4\",\"sdk\":\"rust\""]
                );

                // The entry point refers to the manifest, so the linker keeps it.
                #[cfg_attr(target_vendor = "apple", unsafe(link_section = "__DATA,__sr_manifest"))]
                #[cfg_attr(not(target_vendor = "apple"), unsafe(link_section = ".sr.manifest"))]
                static MANIFEST: [u8; $crate::manifest::Writer::<0>::new(TEXT, SR_DECLARED).length] =
                    $crate::manifest::Writer::new(TEXT, SR_DECLARED).bytes;

                #[unsafe(no_mangle)]
                extern "C" fn sr_plugin_entry_v0(
                    host: *const $crate::abi::SrHost,
                ) -> *const $crate::abi::SrPlugin {
                    // SAFETY: the server passes a table that stays valid until the process ends.
                    unsafe {
                        $crate::native::enter(host, &MANIFEST, || ::std::boxed::Box::new($provider))
                    }
                }
            };

            #[cfg(all(feature = "wasm", target_family = "wasm"))]
            const _: () = {
                const TEXT: &str = $crate::manifest_text!(
                    [$name, $license, $description] [$kind $(, $kinds)*] [",\"sdk\":\"rust\""]
                );

                #[used]
                #[unsafe(link_section = "strongroom:manifest")]
                static MANIFEST: [u8; $crate::manifest::Writer::<0>::new(TEXT, SR_DECLARED).length] =
                    $crate::manifest::Writer::new(TEXT, SR_DECLARED).bytes;
            };

            #[cfg(all(feature = "wasm", target_family = "wasm"))]
            $crate::wasm_export! {
                provider = $provider, contracts = [$kind $(, $kinds)*], shareable = $shareable
            }
        };
    };
}

/// Returns the JSON text of a plugin manifest.
#[doc(hidden)]
#[macro_export]
macro_rules! manifest_text {
    (
        [$name:literal, $license:literal, $description:literal]
        [$kind:ident $(, $kinds:ident)*] [$rest:literal]
    ) => {
        concat!(
            "{\"name\":\"", $name, "\",\"version\":\"", env!("CARGO_PKG_VERSION"),
            "\",\"kinds\":[\"", $crate::manifest_kind!($kind), "\"",
            $(",\"", $crate::manifest_kind!($kinds), "\"",)*
            "],\"license\":\"", $license, "\",\"description\":\"", $description, "\"", $rest, "}"
        )
    };
}

/// Returns the name of a provider kind in the plugin manifest.
#[doc(hidden)]
#[macro_export]
macro_rules! manifest_kind {
    (storage) => {
        "storage"
    };
    (ha_lock) => {
        "ha-lock"
    };
    (seal) => {
        "seal"
    };
}

#[cfg(test)]
mod tests;
