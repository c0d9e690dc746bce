//! What an engine declares about its stored records, for code that reads them without a request.

use serde_json::Value;

/// A feature of a secrets engine whose records older releases would misread.
pub struct StoredFeature {
    /// Name for messages.
    pub name: &'static str,
    /// The first data format that has the feature.
    pub format: u32,
    /// Storage key within the mount, or a folder with a trailing `/`.
    pub prefix: &'static str,
    /// Reports whether an entry uses the feature. Gets the key within the mount, and the value.
    pub is_used: fn(&str, &[u8]) -> bool,
}

impl StoredFeature {
    /// Returns a field of a JSON record, or null.
    pub fn field(record: &[u8], name: &str) -> Value {
        let mut object: Value = serde_json::from_slice(record).unwrap_or_default();
        object.get_mut(name).map(Value::take).unwrap_or_default()
    }
}

/// A credential that an engine rotates in another system, so that an older snapshot lacks it.
pub struct RotatedCredential {
    /// Who uses the credential.
    pub kind: CredentialKind,
    /// Storage key within the mount, or a folder with a trailing `/`.
    pub prefix: &'static str,
    /// The API path that corresponds to `prefix`.
    pub path: &'static str,
    /// JSON pointer to a text that each rotation changes, or empty for the whole record.
    pub field: &'static str,
}

/// The user of a rotated credential.
#[derive(Clone, Copy)]
pub enum CredentialKind {
    /// The engine logs in with the credential, and cannot replace a lost one.
    Root,
    /// Clients read the credential, and the engine can rotate it again.
    StaticRole,
}
