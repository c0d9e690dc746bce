//! The forms of a provider, and the plugins that stand for the bundled `transit` and `etcd`.

use std::path::PathBuf;

use testkit::native;

use crate::{plugin::projects::plugin_stanza, support::repository};

/// The way in which a provider gets into the server.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Form {
    Bundled,
    Native,
    Wasm,
}

/// A provider in one of its forms.
#[derive(Clone, Eq, PartialEq)]
pub(crate) struct Provider {
    pub(crate) form: Form,
    kind: &'static str,
    /// The label of its stanzas.
    pub(crate) label: &'static str,
    /// The plugin file, unless the provider is bundled.
    pub(crate) file: Option<PathBuf>,
}

impl Provider {
    /// Returns a seal with the settings of `transit`.
    pub(crate) fn transit(form: Form) -> Self {
        let (label, file) = match form {
            Form::Bundled => ("transit", None),
            Form::Native => ("transit-tcp", Some(native::transit_tcp())),
            Form::Wasm => ("transit-tcp", Some(component("transit-tcp.wasm"))),
        };
        Self { form, kind: "seal", label, file }
    }

    /// Returns a storage backend in etcd.
    pub(super) fn etcd(form: Form) -> Self {
        let (label, file) = match form {
            Form::Bundled => ("etcd", None),
            Form::Native => ("gateway", Some(native::gateway())),
            Form::Wasm => ("gateway", Some(component("gateway.wasm"))),
        };
        Self { form, kind: "storage", label, file }
    }

    /// Returns the stanza that loads the provider, if it needs one. Only a component gets the grants.
    pub(crate) fn plugin_stanza(&self, grants: &str) -> String {
        let Some(file) = &self.file else { return String::new() };
        let rights = if self.form == Form::Wasm { grants } else { "trust = \"full\"" };
        plugin_stanza(self.kind, self.label, file, rights)
    }
}

fn component(name: &str) -> PathBuf {
    repository().join("tests/components").join(name)
}
