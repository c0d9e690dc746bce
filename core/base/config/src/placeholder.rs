//! Placeholders such as `${AWS_REGION}` that a deployment tool has left in a seal or storage stanza.
//!
//! HCL does not expand them. Vault often starts anyway, because it prefers the variable.

use crate::{env::Environment, stanza::Stanza};

const AWS: &[&str] = &["awskms", "s3", "dynamodb"];

/// The settings in which a placeholder is replaced. Each row has the labels of providers, a setting
/// that can take precedence over its environment variables, and these variables.
///
/// Names of keys, buckets and paths do not belong here: a server may already use the text of a
/// placeholder as such a name.
const SETTINGS: &[(&[&str], &str, &[&str])] = &[
    (AWS, "region", &["AWS_REGION", "AWS_DEFAULT_REGION"]),
    (AWS, "access_key", &["AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY"]),
    (AWS, "secret_key", &["AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY"]),
    (AWS, "session_token", &["AWS_SESSION_TOKEN"]),
    (&["awskms"], "role_arn", &["AWS_ROLE_ARN"]),
    (&["awskms"], "role_session_name", &["AWS_ROLE_SESSION_NAME"]),
    (&["awskms"], "web_identity_token_file", &["AWS_WEB_IDENTITY_TOKEN_FILE"]),
    (&["azure"], "client_id", &["AZURE_CLIENT_ID"]),
    (&["azurekeyvault"], "cert_path", &["AZURE_CLIENT_CERTIFICATE_PATH"]),
    (&["gcpckms"], "credentials", &["GOOGLE_APPLICATION_CREDENTIALS"]),
    (&["gcs"], "credentials_file", &["GOOGLE_APPLICATION_CREDENTIALS"]),
    (&["consul"], "address", &["CONSUL_HTTP_ADDR"]),
    (&["consul"], "token", &["CONSUL_HTTP_TOKEN"]),
    (&["transit"], "address", &["_ADDR"]),
    (&["transit"], "token", &["_TOKEN"]),
    (&["transit"], "tls_ca_cert", &["_CACERT"]),
    (&["transit"], "tls_client_cert", &["_CLIENT_CERT"]),
    (&["transit"], "tls_client_key", &["_CLIENT_KEY"]),
    (&["transit"], "tls_server_name", &["_TLS_SERVER_NAME"]),
];

/// Replaces a placeholder with the value of its variable, if the variable is set. For example,
/// `region = "${AWS_REGION}"` gets the value of `AWS_REGION`.
///
/// Only the variables that [`SETTINGS`] lists for a setting are expanded.
pub(crate) fn fill(env: Environment<'_>, stanza: &mut Stanza, warnings: &mut Vec<String>) {
    let Stanza { label, settings, location, .. } = stanza;
    for &(_, setting, variables) in SETTINGS.iter().filter(|row| row.0.contains(&label.as_str())) {
        let written = settings.get(setting).and_then(|it| it.strip_prefix("${")?.strip_suffix('}'));
        let Some(name) = written else { continue };
        let found = variables.iter().filter_map(|it| env.variable(it)).find(|it| it.0 == name);
        let Some((variable, value)) = found else { continue };

        warnings.push(format!(
            "{location}: the setting \"{setting}\" is a placeholder, so \"{label}\" uses the \
             variable {variable}; you can remove the setting"
        ));
        settings.insert(setting.to_owned(), value);

        // A temporary access key works only with its session token.
        if setting == "access_key"
            && let Some((_, token)) = env.variable("AWS_SESSION_TOKEN")
        {
            settings.entry("session_token".to_owned()).or_insert(token);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::Config;

    #[test]
    fn a_placeholder_yields_only_to_its_own_variable() {
        let text = r#"
            storage "s3" {
              access_key = "${AWS_ACCESS_KEY_ID}" path = "${AWS_REGION}" secret_key = "${OTHER}"
            }
            seal "awskms" { region = "${AWS_REGION}" role_arn = "${AWS_ROLE_ARN}" }
            seal "awskms" { name = "b" region = "${AWS_REGION}" disallow_env_vars = true }"#;
        let set =
            ["AWS_REGION", "AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN", "AWS_SECRET_KEY", "OTHER"];
        let lookup = |name: &str| set.contains(&name).then(|| name.to_lowercase());
        let loaded = Config::from_texts("test", &[text], &lookup).unwrap();
        let (storage, seals) = (&loaded.config.storage, &loaded.config.seals);
        for (stanza, want) in [
            (storage, "aws_access_key_id ${AWS_REGION} aws_region ${OTHER} aws_session_token"),
            (&seals[0].stanza, "aws_region ${AWS_ROLE_ARN}"),
            (&seals[1].stanza, "${AWS_REGION}"),
        ] {
            assert_eq!(stanza.settings.values().cloned().collect::<Vec<_>>().join(" "), want);
        }
        assert_eq!(loaded.warnings.iter().filter(|it| it.contains("placeholder")).count(), 2);
    }
}
