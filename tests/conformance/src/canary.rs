//! Canaries: unique texts in values and settings. If one appears in an error or a log line, a real
//! secret could appear there too.

use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD};

/// Marker text for detecting leaks, which the suite writes into values and plaintexts.
pub(crate) const CANARY: &str = "canary-yellow-4c1d9b70";
/// Minimum length of a secret's part that is searched in base64. Shorter ones occur by chance.
const BASE64_BYTES_MIN: usize = 6;

/// Texts that must not appear in errors and log lines.
#[derive(Clone)]
pub struct Canaries {
    secrets: Vec<Canary>,
}

/// A secret text that must not appear in a provider's errors and log lines.
#[derive(Clone)]
struct Canary {
    /// Name of the secret in leak reports, which does not reveal its value.
    name: String,
    encodings: Vec<String>,
}

impl Canaries {
    /// Collects the texts that must not leak: the suite's marker and the secret settings.
    pub fn new(secrets: Vec<String>) -> Self {
        let settings = secrets.into_iter().filter(|secret| !secret.is_empty()).enumerate();
        Self::named(settings.map(|(n, secret)| (format!("secret {n} of the settings"), secret)))
    }

    /// Collects the suite's marker, and pairs of a name for reports and a secret that is not empty.
    pub fn named(settings: impl IntoIterator<Item = (String, String)>) -> Self {
        let own = ("a value".to_owned(), CANARY.to_owned());
        let secrets = std::iter::once(own).chain(settings);
        Self {
            secrets: secrets
                .map(|(name, secret)| Canary { name, encodings: encodings(&secret) })
                .collect(),
        }
    }

    /// Returns the name of a test secret that has leaked into the text, if any.
    pub fn found_in(&self, text: &str) -> Option<String> {
        let leaked = |canary: &&Canary| {
            canary.encodings.iter().any(|encoding| text.contains(encoding.as_str()))
        };
        self.secrets.iter().find(leaked).map(|canary| canary.name.clone())
    }
}

/// Returns a secret as plain text, in hexadecimal, in base64, as part of a URL, and as a list of
/// bytes in the formats of Rust, Go and JavaScript.
fn encodings(secret: &str) -> Vec<String> {
    let numbers: Vec<String> = secret.bytes().map(|byte| byte.to_string()).collect();
    let mut all = vec![secret.to_owned(), hex::encode(secret), hex::encode_upper(secret)];
    all.extend([", ", " ", ","].map(|separator| numbers.join(separator)));
    all.push(secret.bytes().map(percent_encoded).collect());
    // Base64 encodes groups of three bytes, and the secret can begin anywhere in a group.
    let rests = (0..3).filter_map(|skipped| secret.as_bytes().get(skipped..));
    let groups = rests.filter_map(|rest| rest.get(..rest.len() / 3 * 3));
    all.extend(
        groups.filter(|it| it.len() >= BASE64_BYTES_MIN).map(|it| STANDARD_NO_PAD.encode(it)),
    );
    all
}

fn percent_encoded(byte: u8) -> String {
    if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
        char::from(byte).to_string()
    } else {
        format!("%{byte:02X}")
    }
}

#[cfg(test)]
mod tests;
