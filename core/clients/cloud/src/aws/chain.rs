//! Configures the AWS SDK's search for credentials, which tries the variables, the profiles, a web
//! identity, the container and the instance.

use aws_config::{
    BehaviorVersion, SdkConfig, profile::Profile, retry::RetryConfig, timeout::TimeoutConfig,
};
use aws_runtime::env_config::EnvConfigValue;
use plugin_api::{Account, Error, Result};
use tracing::{instrument::WithSubscriber, subscriber::NoSubscriber};
use watched::Files;

use super::{
    EndpointVariant,
    profiles::{current_profiles, last_complete_files, last_complete_profiles, selected_chain},
    transport::{MetadataLimits, SdkSender, Transport},
};
use crate::{Variables, client::RESPONSE_TIME_MAX};

/// Environment variables that affect the credentials and endpoints of a provider.
const VARIABLES: [&str; 29] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_CA_BUNDLE",
    "AWS_CONFIG_FILE",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_DEFAULT_REGION",
    "AWS_EC2_METADATA_DISABLED",
    "AWS_EC2_METADATA_SERVICE_ENDPOINT",
    "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_KMS",
    "AWS_ENDPOINT_URL_SSO",
    "AWS_ENDPOINT_URL_SSO_OIDC",
    "AWS_ENDPOINT_URL_STS",
    "AWS_METADATA_SERVICE_NUM_ATTEMPTS",
    "AWS_METADATA_SERVICE_TIMEOUT",
    "AWS_PROFILE",
    "AWS_REGION",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_USE_DUALSTACK_ENDPOINT",
    "AWS_USE_FIPS_ENDPOINT",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "HOME",
];

/// Pairs of a variable and its older name, which Vault also reads.
const OLD_NAMES: [(&str, &str); 2] =
    [("AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY"), ("AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY")];

/// Collects the variables that the SDK needs. `environment` returns one variable by its name.
pub fn variables(environment: &dyn Fn(&str) -> Option<String>) -> Variables {
    // The old names come first, so that the current names replace their values.
    let names = OLD_NAMES.into_iter().chain(VARIABLES.map(|name| (name, name)));

    let mut variables = Variables::new();
    for (name, source) in names {
        if let Some(value) = environment(source).filter(|value| !value.is_empty()) {
            variables.insert(name.to_owned(), value);
        }
    }
    variables
}

/// Reads the settings of the SDK. Asks the instance for its region if no variable or profile names
/// one. The result sends its requests with `http`, and leaves retries to its caller.
pub async fn sdk_config(variables: Variables, http: impl SdkSender) -> SdkConfig {
    let variant = login_variant(&variables);
    let transport = Transport::new(http, metadata_limits(&variables));
    // Each client of the SDK waits for credentials twice as long as for a connection, times the
    // number of attempts. So half of `RESPONSE_TIME_MAX` gives credentials the whole time. Only the
    // connect timeout also reaches the clients that the SDK creates for itself.
    let timeouts = TimeoutConfig::builder().connect_timeout(RESPONSE_TIME_MAX / 2).build();

    let loader = aws_config::defaults(BehaviorVersion::latest())
        .profile_files(last_complete_files(&variables))
        .use_fips(variant.fips)
        .use_dual_stack(variant.dual_stack)
        .env(variables.into())
        .http_client(transport)
        .timeout_config(timeouts)
        .retry_config(RetryConfig::disabled());
    // The SDK would write requests and profiles to the log.
    loader.load().with_subscriber(NoSubscriber::new()).await
}

/// Returns the limits for the instance metadata service that the variables or the profile set.
fn metadata_limits(variables: &Variables) -> MetadataLimits {
    let profiles = last_complete_profiles(variables);
    let environment = variables.clone().into();
    let find = |variable: &str, key: &str| {
        let value = EnvConfigValue::new().env(variable).profile(key);
        let (text, _source) = value.load(&environment, profiles.as_ref())?;
        text.trim().parse().ok()
    };

    MetadataLimits {
        seconds: find("AWS_METADATA_SERVICE_TIMEOUT", "metadata_service_timeout"),
        attempts: find("AWS_METADATA_SERVICE_NUM_ATTEMPTS", "metadata_service_num_attempts"),
    }
}

/// Returns whether the variables or the profile select FIPS or dual-stack endpoints. Returns
/// neither if they give `service` an explicit endpoint, because the SDK rejects that combination.
pub fn endpoint_variant(variables: &Variables, service: Option<&str>) -> EndpointVariant {
    let profiles = last_complete_profiles(variables);
    let environment = variables.clone().into();
    let find = |variable: &str, service: Option<&str>| {
        let key = variable.trim_start_matches("AWS_").to_ascii_lowercase();
        let mut value = EnvConfigValue::new().env(variable).profile(&key);
        if let Some(service) = service {
            value = value.service_id(service);
        }
        value.load(&environment, profiles.as_ref()).map(|(text, _)| text.into_owned())
    };

    // The SDK accepts no other spelling, such as `1`.
    let is_true = |variable| find(variable, None).is_some_and(|it| it.eq_ignore_ascii_case("true"));

    let is_ignored = is_true("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS");
    if service.is_some() && !is_ignored && find("AWS_ENDPOINT_URL", service).is_some() {
        return EndpointVariant::default();
    }
    EndpointVariant {
        fips: is_true("AWS_USE_FIPS_ENDPOINT"),
        dual_stack: is_true("AWS_USE_DUALSTACK_ENDPOINT"),
    }
}

/// Returns the variant for STS and SSO, which share one setting in the SDK. It has FIPS if one
/// service needs it, and dual-stack only if all services allow it.
fn login_variant(variables: &Variables) -> EndpointVariant {
    let is_sso = |it: &Profile| it.get("sso_session").or(it.get("sso_start_url")).is_some();
    let profiles = last_complete_profiles(variables);
    let mut variant = endpoint_variant(variables, Some("STS"));

    if profiles.is_some_and(|profiles| selected_chain(&profiles).any(is_sso)) {
        for service in ["SSO", "SSO OIDC"] {
            let other = endpoint_variant(variables, Some(service));
            variant.fips |= other.fips;
            variant.dual_stack &= other.dual_stack;
        }
    }
    variant
}

/// Returns the file with the trusted authorities that the variables or the profile name.
pub async fn ca_file(variables: &Variables) -> Option<String> {
    if let Some(file) = variables.get("AWS_CA_BUNDLE") {
        return Some(file.clone());
    }
    current_profiles(variables, &mut Files::default())?.get("ca_bundle").map(str::to_owned)
}

/// Returns the access key that the SDK would find with these variables, or `None` for the role of a
/// machine. Sends no request and runs no program.
pub fn account(variables: &Variables) -> Result<Option<Account>> {
    let key = |id: &str| Account::AwsAccessKey(id.trim().to_owned());
    if let Some(id) = variables.get("AWS_ACCESS_KEY_ID") {
        return Ok(Some(key(id)));
    }

    let profiles = last_complete_profiles(variables)
        .ok_or_else(|| Error::config("a file with AWS profiles is malformed; correct it"))?;
    let find = |name: &str| selected_chain(&profiles).find_map(|profile| profile.get(name));

    match find("aws_access_key_id") {
        None if find("credential_process").is_some() => Err(Error::config(
            "the credential_process of the AWS profile can return any access key",
        )),
        id => Ok(id.map(key)),
    }
}

#[cfg(test)]
mod tests {
    use super::{endpoint_variant, login_variant, variables};

    #[test]
    fn only_the_word_true_selects_a_variant() {
        for (value, want) in [("TRUE", true), ("1", false)] {
            let all = variables(&|name| name.starts_with("AWS_USE_").then(|| value.into()));
            assert_eq!(login_variant(&all).fips, want, "{value}");
        }
    }

    #[test]
    fn an_explicit_endpoint_wins_only_for_its_service() {
        for (explicit, kms_has_variant, login_has_variant) in [
            ("AWS_ENDPOINT_URL_SSO", true, true),
            ("AWS_ENDPOINT_URL_STS", true, false),
            ("AWS_ENDPOINT_URL_KMS", false, true),
            ("AWS_ENDPOINT_URL", false, false),
        ] {
            let mut all = variables(&|name| name.starts_with("AWS_USE_").then(|| "true".into()));
            all.insert(explicit.to_owned(), "http://127.0.0.1:1".to_owned());

            let kms = endpoint_variant(&all, Some("KMS"));
            assert_eq!([kms.fips, kms.dual_stack], [kms_has_variant; 2], "{explicit}");
            let login = login_variant(&all);
            assert_eq!([login.fips, login.dual_stack], [login_has_variant; 2], "{explicit}");
        }
    }
}
