//! Service accounts, as their tokens describe them.

use std::collections::BTreeMap;

use jose::Claims;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Maximum length of the name of an object in Kubernetes.
const NAME_BYTES_MAX: usize = 253;

/// A service account. Its names can be segments of a URL without encoding.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct Account {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
}

impl Account {
    /// Reads the account from a projected token, or from the older token of a Secret.
    pub(crate) fn of(claims: &Claims) -> Option<Self> {
        Some(Self {
            namespace: name_in(claims, "/namespace", "namespace")?,
            name: name_in(claims, "/serviceaccount/name", "service-account.name")?,
            uid: name_in(claims, "/serviceaccount/uid", "service-account.uid")?,
        })
    }

    /// Returns the name by which the API server knows the account as a user.
    pub(crate) fn username(&self) -> String {
        format!("system:serviceaccount:{}:{}", self.namespace, self.name)
    }

    /// Returns the metadata of the token and of the alias.
    pub(crate) fn metadata(&self, claims: &Claims) -> BTreeMap<String, String> {
        let secret = claims.text("kubernetes.io/serviceaccount/secret.name").unwrap_or_default();
        let pairs = [
            ("service_account_name", self.name.as_str()),
            ("service_account_namespace", &self.namespace),
            ("service_account_secret_name", secret),
            ("service_account_uid", &self.uid),
        ];
        pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }
}

/// Returns a name from the claims, if it is a valid Kubernetes name. A projected token has it at
/// `pointer` below the claim `kubernetes.io`. The token of a Secret has it in a claim that ends in
/// `legacy_claim`.
fn name_in(claims: &Claims, pointer: &str, legacy_claim: &str) -> Option<String> {
    let text = match claims.0.get("kubernetes.io") {
        Some(projected) => projected.pointer(pointer).and_then(Value::as_str),
        None => claims.text(&format!("kubernetes.io/serviceaccount/{legacy_claim}")),
    };
    text.filter(|it| is_name(it)).map(str::to_owned)
}

fn is_name(text: &str) -> bool {
    text.len() <= NAME_BYTES_MAX
        && text.starts_with(|it: char| it.is_ascii_alphanumeric())
        && text.chars().all(|it| it.is_ascii_alphanumeric() || matches!(it, '-' | '.'))
}
