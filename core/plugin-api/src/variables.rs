//! Reads environment variables for providers and cloud clients.
//!
//! A value often ends with a line break, because `echo` has written its Kubernetes Secret or its
//! file has CRLF line ends. So this module trims the values for which that is safe.

use std::env;

/// Prefixes of the program's own environment variables, in their order of precedence.
pub const VARIABLE_PREFIXES: [&str; 3] = ["STRONGROOM_", "BAO_", "VAULT_"];

/// Beginnings of the names whose values are trimmed, with or without one of [`VARIABLE_PREFIXES`].
/// Raft and the static seal are absent, because stored data depends on their exact values.
const TRIMMED: &str = "ADDR AGENT_ADDR ARM_ AWS AZURE CACERT CAPATH CLIENT_ CONSUL_ DYNAMODB_ \
                       ETCD_ GCE_ GCP GOOGLE_ HSM_ IDENTITY_ENDPOINT IMDS_ K8S_ KUBE NAMESPACE \
                       PG SEAL_TYPE SKIP_VERIFY TLS_SERVER_NAME TOKEN TRANSIT_";

/// Parts of the names whose values stay exact. The operator chooses these values, and may have set
/// up the database or the HSM with the same line break.
const EXACT: [&str; 5] = ["PASSWORD", "USER", "DATABASE", "_PIN", "_LABEL"];

/// Returns a variable of this process. Removes the white space around a provider's value.
pub fn get(name: &str) -> Option<String> {
    let value = env::var(name).ok()?;
    Some(if is_trimmed(name) { value.trim().to_owned() } else { value })
}

/// Returns the names and values of all variables that are text, as [`get`] reads them.
pub fn all() -> impl Iterator<Item = (String, String)> {
    names().filter_map(|name| get(&name).map(|value| (name, value)))
}

/// Returns a warning for each variable of the server or a provider that ends with a line break.
/// Such an end is normal for values with several lines, such as PEM or JSON.
pub fn warnings() -> impl Iterator<Item = String> {
    let is_known = |name: &String| without_prefix(name).is_some() || is_of_provider(name);
    let has_break = |value: String| value.ends_with(['\r', '\n']) && !value.trim().contains('\n');
    let affected = names().filter(is_known).filter(move |name| env::var(name).is_ok_and(has_break));

    affected.map(|name| {
        let effect = match is_trimmed(&name) {
            true => "bundled providers ignore; remove it",
            false => "can count as part of the value; remove it only if the value is rejected",
        };
        format!("the variable {name} ends with a line break, which {effect}")
    })
}

fn names() -> impl Iterator<Item = String> {
    env::vars_os().filter_map(|(name, _)| name.into_string().ok())
}

fn without_prefix(name: &str) -> Option<&str> {
    VARIABLE_PREFIXES.iter().find_map(|prefix| name.strip_prefix(prefix))
}

/// Reports whether a variable begins with one of the names in [`TRIMMED`].
fn is_of_provider(name: &str) -> bool {
    let name = without_prefix(name).unwrap_or(name);
    TRIMMED.split(' ').any(|start| name.starts_with(start))
}

fn is_trimmed(name: &str) -> bool {
    is_of_provider(name) && !EXACT.iter().any(|part| name.contains(part))
}

#[cfg(test)]
mod tests {
    use super::is_trimmed;

    #[test]
    fn values_on_which_logins_or_stored_data_may_depend_stay_exact() {
        for name in ["AZURE_CLIENT_SECRET", "VAULT_AWSKMS_SEAL_KEY_ID_old", "BAO_HSM_LIB", "PGHOST"]
        {
            assert!(is_trimmed(name), "{name}");
        }

        let exact = "PGPASSWORD ETCD_USERNAME BAO_HSM_PIN VAULT_MYSQL_PASSWORD VAULT_RAFT_PATH \
                     BAO_RAFT_NODE_ID BAO_STATIC_SEAL_CURRENT_KEY_ID VAULT_OWN_KEY";
        for name in exact.split(' ') {
            assert!(!is_trimmed(name), "{name}");
        }
    }
}
