//! Canaries: unique texts in values and settings. If one appears in an error or a log line, a real
//! secret could appear there too.

/// Marker text for detecting leaks, which the suite writes into values and plaintexts.
pub(crate) const CANARY: &str = "canary-yellow-4c1d9b70";

/// Texts that must not appear in errors and log lines.
pub(crate) struct Canaries {
    secrets: Vec<Canary>,
}

/// A secret text that must not appear in a provider's errors and log lines.
struct Canary {
    /// Name of the secret in leak reports, which does not reveal its value.
    name: String,
    encodings: [String; 3],
}

impl Canaries {
    /// Collects the texts that must not leak: the suite's marker and the secret settings.
    pub(crate) fn new(secrets: Vec<String>) -> Self {
        let settings = secrets.into_iter().filter(|secret| !secret.is_empty()).enumerate();
        let settings = settings.map(|(n, secret)| (format!("secret {n} of the settings"), secret));
        let own = ("a value".to_owned(), CANARY.to_owned());
        let secrets = std::iter::once(own).chain(settings);
        Self {
            secrets: secrets
                .map(|(name, secret)| Canary { name, encodings: encodings(&secret) })
                .collect(),
        }
    }

    /// Returns the name of a test secret that has leaked into the text, if any.
    pub(crate) fn found_in(&self, text: &str) -> Option<String> {
        let leaked = |canary: &&Canary| {
            canary.encodings.iter().any(|encoding| text.contains(encoding.as_str()))
        };
        self.secrets.iter().find(leaked).map(|canary| canary.name.clone())
    }
}

/// Returns a secret as plain text, in hexadecimal, and as a list of bytes in the format of Rust and
/// Python.
fn encodings(secret: &str) -> [String; 3] {
    let numbers: Vec<String> = secret.bytes().map(|byte| byte.to_string()).collect();
    [secret.to_owned(), hex::encode(secret), numbers.join(", ")]
}

#[cfg(test)]
mod tests;
