//! The reasons why a component cannot be loaded. Each message says what to do.

/// Why a WASM component cannot be loaded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ComponentError {
    /// The file is a core WASM module and not a component.
    #[error(
        "this is a core WASM module, not a component; build it for the target wasm32-wasip2, or \
         with a tool that makes components"
    )]
    CoreModule,
    /// The plugin file cannot be parsed or compiled.
    #[error("the component cannot be read ({0}); it may be cut off: copy or build it again")]
    Malformed(String),
    /// The WASM component exports none of the plugin interfaces.
    #[error(
        "the component exports no interface of strongroom:plugin (it exports {found}); build it \
         for a WIT world in this server's wit/ folder"
    )]
    NoContract {
        /// The names of the exports of the WASM component.
        found: String,
    },
    /// The WASM component was built for another kind of plugin.
    #[error(
        "the component was built for a {found} plugin and cannot be a {wanted}: it does not export \
         {missing}; correct the stanza's first label, or build it for the world {world}"
    )]
    World {
        /// The kinds of plugins for which the component has exports.
        found: String,
        /// The provider kind that the `plugin` stanza declares, for example `seal`.
        wanted: String,
        /// Name of the export that the WASM component lacks.
        missing: String,
        /// The WIT world that contains the missing export.
        world: &'static str,
    },
    /// The component needs a grant that it does not have.
    #[error(
        "the component imports {import}, which is not granted; if it may use this, write {grant} into \
         its stanza"
    )]
    NotGranted {
        /// Name of the WASM component's import that no grant allows.
        import: String,
        /// Example of a sandbox grant that would allow the WASM component's import.
        grant: String,
    },
    /// The component imports an interface that this server does not provide.
    #[error("the component imports {import}, which this server does not provide; {advice}")]
    NotProvided {
        /// Name of the WASM component's import that the server does not provide.
        import: String,
        /// An alternative that the plugin's author can use instead of the unavailable import.
        advice: &'static str,
    },
    /// A grant of the `plugin` stanza cannot be used.
    #[error("in the plugin stanza, the grant {grant} cannot be used: {why}")]
    Grant {
        /// The kind and name of the sandbox grant that cannot be used.
        grant: String,
        /// Reason why the plugin's sandbox grant cannot be used.
        why: String,
    },
    /// An import or export has other types than the plugin interfaces.
    #[error(
        "the component does not match the plugin interfaces: {0}; build it again with this \
         server's wit/ folder"
    )]
    TypeMismatch(String),
    /// The WASM engine cannot be started on this machine.
    #[error("the WASM engine cannot be set up: {0}")]
    Engine(String),
}
