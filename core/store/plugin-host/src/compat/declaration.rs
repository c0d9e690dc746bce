//! The declaration of a plugin file that has none, such as a file of an earlier release.

use plugin_api::{Declaration, Placement, Properties, WrapMode};

use crate::{Loader, declared};

/// Seals that must use envelope encryption, so that Vault can unwrap their keys too. Their plugin
/// files up to release 0.3.0 do not declare this.
const ENVELOPE_SEALS: [&str; 3] = ["awskms", "azurekeyvault", "gcpckms"];

/// Returns the declaration of a file that has none. `replaced` is the declaration of the provider
/// that had its name, or the default.
pub(crate) fn inherited(name: &str, loader: Loader, mut replaced: Declaration) -> Declaration {
    // A file is clustered only if its own declaration says so.
    if replaced.properties.placement == Placement::Clustered {
        replaced.properties = Properties::default();
    }

    // A file without a declaration was built before `own_key_checks` existed.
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
            inherited("any", loader, Declaration::default().with_properties(replaced)).properties
        };
        let local = Properties::new(Placement::Local);
        let with_directory = local.with_directory("path");
        assert_eq!(inherited(Loader::Native, with_directory), with_directory);
        assert_eq!(inherited(Loader::Wasm, with_directory), local);
        let clustered = Properties::new(Placement::Clustered);
        assert_eq!(inherited(Loader::Native, clustered), Properties::default());
    }
}
