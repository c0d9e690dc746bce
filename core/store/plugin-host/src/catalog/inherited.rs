//! The declaration of a plugin file that has none.

use plugin_api::{Declaration, Placement, Properties, WrapMode};

use crate::{Loader, declared};

/// Seals that must use envelope encryption, so that Vault can unwrap their keys too. The host cannot
/// ask the bundled seals, because a binary that needs the plugin file usually lacks them.
const ENVELOPE_SEALS: [&str; 3] = ["awskms", "azurekeyvault", "gcpckms"];

/// Returns the declaration of a file that has none. `replaced` is the declaration of the provider
/// that had its name, or the default.
pub(super) fn declaration(name: &str, loader: Loader, mut replaced: Declaration) -> Declaration {
    // A file is clustered only if its own declaration says so.
    if replaced.properties.placement == Placement::Clustered {
        replaced.properties = Properties::default();
    }

    // Only the file itself can promise that it compares and swaps a key.
    replaced.properties.own_key_checks = false;
    // A bundled seal may allow retries because it is known not to resend a wrong PIN. That is not
    // known of the file.
    replaced.retry_rejected_credentials = None;

    if ENVELOPE_SEALS.contains(&name) {
        replaced.wrap_mode = WrapMode::Envelope;
    }
    declared::for_loader(replaced, loader)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plugin_inherits_the_properties_that_it_can_have() {
        let inherited = |loader, replaced| {
            declaration("any", loader, Declaration::default().with_properties(replaced)).properties
        };
        let local = Properties::new(Placement::Local);
        let with_directory = local.with_directory("path");
        assert_eq!(inherited(Loader::Native, with_directory), with_directory);
        assert_eq!(inherited(Loader::Wasm, with_directory), local);
        let clustered = Properties::new(Placement::Clustered);
        assert_eq!(inherited(Loader::Native, clustered), Properties::default());
    }
}
