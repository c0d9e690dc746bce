//! Turns grants and limits back into the settings that the parser of the parent module reads.

use std::path::Path;

use super::Values;
use crate::{GrantTls, PluginLimits, SandboxGrant};

/// The labels and settings of a `grant` block. It has no `Debug`, because settings may be secrets.
pub struct WrittenGrant {
    /// Kind of the grant, such as `http`.
    pub kind: &'static str,
    /// Name of the grant.
    pub name: String,
    /// Settings of the grant. Lists are joined with commas.
    pub settings: Values,
}

impl SandboxGrant {
    /// Returns a block that parses to this grant.
    pub fn written(&self) -> WrittenGrant {
        let mut settings = Values::new();
        let mut set = |name: &str, value: String| drop(settings.insert(name.to_owned(), value));

        let (kind, name) = match self {
            Self::Http { name, origins, methods, tls } => {
                set("origins", origins.join(","));
                if !methods.is_empty() {
                    set("methods", methods.join(","));
                }
                tls.write(&mut set);
                ("http", name)
            }
            Self::Tcp { name, address, tls } => {
                set("address", address.clone());
                if let Some(tls) = tls {
                    set("tls", true.to_string());
                    tls.server_name.iter().for_each(|name| set("tls_server_name", name.clone()));
                    tls.files.write(&mut set);
                }
                ("tcp", name)
            }
            Self::Dir { name, path, writable } => {
                set("path", text(path));
                set("writable", writable.to_string());
                ("dir", name)
            }
            Self::Env { variable } => ("env", variable),
            Self::Key(key) => {
                settings = key.settings.clone().into_values();
                (key.service.word(), &key.name)
            }
        };
        WrittenGrant { kind, name: name.clone(), settings }
    }
}

impl GrantTls {
    /// Passes the name and the path of each configured TLS file to `set`.
    fn write(&self, set: &mut impl FnMut(&str, String)) {
        if let Some(path) = &self.ca_file {
            set("ca_file", text(path));
        }
        if let Some((certificate, key)) = &self.client {
            set("client_cert_file", text(certificate));
            set("client_key_file", text(key));
        }
    }
}

impl PluginLimits {
    /// Returns the settings of a `limits` block, without those that have their defaults.
    pub fn written(&self) -> Values {
        let defaults = Self::default().values();
        let changed = self.values().into_iter().filter(|limit| !defaults.contains(limit));
        changed.map(|(name, value)| (name.to_owned(), value)).collect()
    }

    fn values(&self) -> [(&'static str, String); 5] {
        [
            ("memory", self.memory_bytes.to_string()),
            ("call_time", format!("{}ms", self.call_time.as_micros().div_ceil(1_000))),
            ("fuel", self.fuel.to_string()),
            ("instances", self.instances.to_string()),
            ("log_lines_per_second", self.log_lines_per_second.to_string()),
        ]
    }
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

#[cfg(test)]
mod tests {
    use config::Config;

    use super::*;
    use crate::PluginSpec;

    const CONFIG: &str = r#"
        storage "inmem" {}
        plugin "seal" "a" {
          path = "a.wasm"
          grant "http" "a" {
            origins = ["https://a", "https://b"]  methods = ["GET", "PUT"]  ca_file = "/ca"
          }
          grant "tcp" "b" { address = "b:1" }
          grant "tcp" "c" {
            address = "c:1"  tls = true  tls_server_name = "d"
            client_cert_file = "/cert"  client_key_file = "/key"
          }
          grant "dir" "/e" { path = "/f"  writable = true }
          grant "env" "G" {}
          grant "aws-kms" "key" { kms_key_id = "h" }
          limits {
            memory = "64MiB"  call_time = "1.5s"  fuel = 7  instances = 2  log_lines_per_second = 3
          }
        }"#;

    #[test]
    fn written_grants_and_limits_parse_to_the_same_plugin() {
        let loaded = Config::from_texts("test", &[CONFIG], &|_| None).unwrap();
        let mut stanza = loaded.config.plugins[0].clone();
        let spec = PluginSpec::from_stanza(&stanza, None).unwrap();

        for (block, grant) in stanza.grants.iter_mut().zip(&spec.grants) {
            let WrittenGrant { kind, name, settings } = grant.written();
            kind.clone_into(&mut block.kind);
            block.name = name;
            block.settings = settings;
        }
        stanza.limits = spec.limits.written();

        assert_eq!(PluginSpec::from_stanza(&stanza, None).unwrap(), spec);
        assert!(PluginLimits::default().written().is_empty());
    }
}
