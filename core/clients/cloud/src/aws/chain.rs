//! The search for credentials: variables, profiles, a web identity, the container, the instance.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::ErrorKind,
    iter::successors,
    path::{Path, PathBuf},
    pin::pin,
    task::{Context, Poll, Waker},
};

use aws_config::{
    BehaviorVersion, SdkConfig,
    profile::{Profile, ProfileSet},
    retry::RetryConfig,
    timeout::TimeoutConfig,
};
use aws_runtime::env_config::{
    EnvConfigValue,
    file::{EnvConfigFileKind, EnvConfigFiles},
};
use parking_lot::Mutex;
use plugin_api::{Account, Error, Result};
use tracing::{instrument::WithSubscriber, subscriber::NoSubscriber};
use watched::{Files, Watched};

use super::{
    EndpointVariant,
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

/// Variables with an older name, which Vault also reads.
const OLD_NAMES: [(&str, &str); 2] =
    [("AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY"), ("AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY")];

/// The two files with profiles: their variables, and their paths in the home folder.
const CONFIG_FILE: (&str, &str) = ("AWS_CONFIG_FILE", ".aws/config");
const CREDENTIALS_FILE: (&str, &str) = ("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials");
/// Maximum size of a file with profiles. Tools for SSO write a profile for each account and role.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// Maximum number of profiles that name each other as their source. They may form a circle.
const SOURCE_PROFILES_MAX: usize = 32;

/// Keys with which a profile names a source of credentials.
const SOURCE_KEYS: [&str; 5] =
    ["aws_access_key_id", "role_arn", "credential_process", "sso_session", "sso_start_url"];
/// Keys with which a profile gets credentials without an access key or another profile.
const EXTERNAL_KEYS: [&str; 5] = [
    "credential_process",
    "credential_source",
    "sso_session",
    "sso_start_url",
    "web_identity_token_file",
];

/// The paths of the two files with profiles, and the name of the selected profile.
type ProfileSource = ([Option<PathBuf>; 2], Option<String>);

/// The last content of the files in which a profile was complete. It belongs to the process, because
/// clients are created again after errors, reloads and failovers.
static LAST_COMPLETE: Mutex<BTreeMap<ProfileSource, EnvConfigFiles>> = Mutex::new(BTreeMap::new());

/// The files about which the log has a warning. Each search for credentials reads them again.
static REPORTED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Returns the variables for the SDK from an environment that can only be asked by name.
pub fn variables(environment: &dyn Fn(&str) -> Option<String>) -> Variables {
    let names = OLD_NAMES.into_iter().chain(VARIABLES.map(|name| (name, name)));
    let found = |(name, source): (&str, &str)| {
        Some((name.to_owned(), environment(source).filter(|value| !value.is_empty())?))
    };
    names.filter_map(found).collect()
}

/// Reads the settings of the SDK. Asks the instance for its region if no variable or profile names
/// one. The result sends its requests with `http`, and leaves retries to its caller.
pub async fn sdk_config(variables: Variables, http: impl SdkSender) -> SdkConfig {
    let variant = login_variant(&variables);
    let transport = Transport::new(http, metadata_limits(&variables));
    // Each client of the SDK waits for credentials twice as long as for a connection, times the number
    // of attempts. Only this value also reaches the clients that the SDK creates for itself.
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
    let profiles = parse(variables, &last_complete_files(variables));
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

/// Returns the variant that the variables or the profile select. Returns the default if they give
/// the SDK's client for `service` an explicit endpoint, because the SDK rejects that combination.
pub fn endpoint_variant(variables: &Variables, service: Option<&str>) -> EndpointVariant {
    let profiles = parse(variables, &last_complete_files(variables));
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

/// Returns the one variant that the SDK uses for all services that issue credentials. The explicit
/// endpoint of one service never turns off FIPS for another.
fn login_variant(variables: &Variables) -> EndpointVariant {
    let is_sso = |it: &Profile| it.get("sso_session").or(it.get("sso_start_url")).is_some();
    let profiles = parse(variables, &last_complete_files(variables));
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
    profiles(variables, &mut Files::default())?.get("ca_bundle").map(str::to_owned)
}

/// Returns the access key that the SDK would find with these variables, or `None` for the role of a
/// machine. Sends no request and runs no program.
pub fn account(variables: &Variables) -> Result<Option<Account>> {
    let key = |id: &str| Account::AwsAccessKey(id.trim().to_owned());
    if let Some(id) = variables.get("AWS_ACCESS_KEY_ID") {
        return Ok(Some(key(id)));
    }

    let profiles = parse(variables, &last_complete_files(variables))
        .ok_or_else(|| Error::config("a file with AWS profiles is malformed; correct it"))?;
    let find = |name: &str| selected_chain(&profiles).find_map(|profile| profile.get(name));
    match find("aws_access_key_id") {
        None if find("credential_process").is_some() => Err(Error::config(
            "the credential_process of the AWS profile can return any access key",
        )),
        id => Ok(id.map(key)),
    }
}

/// Reports whether the selected profile names a source of credentials. If so, changes the variables
/// so that the SDK tries no later source. It would take the role of the machine after a mistake in the
/// profile. For the same reason, an unreadable file is an error if it may hide the only source.
pub(super) fn keep_to_profile(variables: &mut Variables) -> Result<bool> {
    let mut unreadable = None;
    for file @ (variable, _) in [CONFIG_FILE, CREDENTIALS_FILE] {
        let named = variables.contains_key(variable);
        if let Some(path) = path(variables, file).filter(|path| named || path.exists())
            && let Err(error) = Files::default().text_up_to(&path, FILE_BYTES_MAX)
        {
            let problem =
                format!("the variable {variable} or HOME names {}: {error}", path.display());
            // The SDK would read a larger file without a limit.
            if file == CREDENTIALS_FILE || error.kind() == ErrorKind::FileTooLarge {
                return Err(Error::config(problem));
            }
            warn_once(&path, &format!("{problem}; correct the file or the variable"));
            unreadable = (error.kind() != ErrorKind::NotFound).then_some(problem);
        }
    }
    let profiles = profiles(variables, &mut Files::default()).ok_or_else(|| {
        Error::config(
            "a file with the profiles of AWS, such as ~/.aws/config, is malformed; correct it",
        )
    })?;
    if !SOURCE_KEYS.iter().any(|key| profiles.get(key).is_some()) {
        return unreadable.map_or(Ok(false), |problem| Err(Error::config(problem)));
    }
    if !selected_chain(&profiles).any(|profile| profile.get("credential_source").is_some()) {
        variables
            .retain(|name, _| !name.contains("_CONTAINER_") && !name.contains("_WEB_IDENTITY_"));
        variables.insert("AWS_EC2_METADATA_DISABLED".to_owned(), "true".to_owned());
    }
    Ok(true)
}

/// Watches the files with profiles. A change counts only if the selected profile is complete.
pub fn profile_changes(variables: Variables) -> Watched<()> {
    Watched::changes(move |files| match profiles(&variables, files) {
        Some(profiles) if is_complete(&profiles) => Ok(()),
        _ => Err("the AWS profile is malformed or has no credentials"),
    })
}

/// Reads the files with profiles. Returns their earlier content if the selected profile is no longer
/// complete, because the SDK would take the role of the machine.
fn last_complete_files(variables: &Variables) -> EnvConfigFiles {
    let paths = [CONFIG_FILE, CREDENTIALS_FILE].map(|file| path(variables, file));
    let source = (paths, variables.get("AWS_PROFILE").cloned());
    let present = profile_files(variables, &mut Files::default());
    if parse(variables, &present).is_some_and(|profiles| is_complete(&profiles)) {
        LAST_COMPLETE.lock().insert(source, present.clone());
        return present;
    }
    LAST_COMPLETE.lock().get(&source).cloned().unwrap_or(present)
}

/// Reports whether the selected profile leads to credentials.
fn is_complete(profiles: &ProfileSet) -> bool {
    let has = |profile: &Profile, key: &str| profile.get(key).is_some_and(|it| !it.is_empty());
    selected_chain(profiles)
        .take_while(|profile| SOURCE_KEYS.iter().any(|key| has(profile, key)))
        .any(|profile| {
            has(profile, "aws_access_key_id") && has(profile, "aws_secret_access_key")
                || EXTERNAL_KEYS.iter().any(|key| has(profile, key))
        })
}

/// Returns the selected profile, and then each `source_profile`.
fn selected_chain(profiles: &ProfileSet) -> impl Iterator<Item = &Profile> {
    let first = profiles.get_profile(profiles.selected_profile());
    let chain = successors(first, |profile| profiles.get_profile(profile.get("source_profile")?));
    chain.take(SOURCE_PROFILES_MAX)
}

/// Returns the path of a file with profiles: that of its variable, or its place in the home folder.
fn path(variables: &Variables, (variable, name): (&str, &str)) -> Option<PathBuf> {
    let in_home = |path: &str| Some(PathBuf::from(variables.get("HOME")?).join(path));
    match variables.get(variable) {
        Some(path) => path.strip_prefix("~/").and_then(in_home).or_else(|| Some(path.into())),
        None => in_home(name),
    }
}

/// Returns `None` for a damaged file, which the SDK reports when it needs credentials.
fn profiles(variables: &Variables, files: &mut Files) -> Option<ProfileSet> {
    parse(variables, &profile_files(variables, files))
}

fn parse(variables: &Variables, files: &EnvConfigFiles) -> Option<ProfileSet> {
    let (fs, variables) = (Default::default(), variables.clone().into());
    let loading = aws_config::profile::load(&fs, &variables, files, None);
    let loading = pin!(loading.with_subscriber(NoSubscriber::new()));
    // The SDK reads files with blocking calls, so its future never waits.
    match loading.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(profiles) => profiles.ok(),
        Poll::Pending => None,
    }
}

/// Reads the two files with profiles, because the SDK refuses UTF-16 and a byte order mark. The SDK
/// gets the other cases, such as a missing file.
fn profile_files(variables: &Variables, files: &mut Files) -> EnvConfigFiles {
    let selected = variables.get("AWS_PROFILE").map_or("default", String::as_str);
    let mut read = |file| {
        let path = path(variables, file)?;
        let text = files.text_up_to(&path, FILE_BYTES_MAX).ok()?;
        let usable = without_malformed_sections(text.expose(), selected);
        if usable.len() < text.expose().len() {
            let name = path.display();
            warn_once(&path, &format!("ignoring malformed AWS profiles in {name}; correct them"));
        }
        Some(usable)
    };
    let files = EnvConfigFiles::builder();
    let files = match read(CONFIG_FILE) {
        Some(text) => files.with_contents(EnvConfigFileKind::Config, text),
        None => files.include_default_config_file(true),
    };
    match read(CREDENTIALS_FILE) {
        Some(text) => files.with_contents(EnvConfigFileKind::Credentials, text).build(),
        None => files.include_default_credentials_file(true).build(),
    }
}

/// Removes malformed sections, for which the SDK would reject all profiles. Keeps a section that may
/// have the credentials of the `selected` profile, so that no other identity replaces them.
fn without_malformed_sections(text: &str, selected: &str) -> String {
    let is_valid = |text: &str| {
        let files = EnvConfigFiles::builder().with_contents(EnvConfigFileKind::Config, text);
        parse(&Variables::new(), &files.build()).is_some()
    };
    if is_valid(text) {
        return text.to_owned();
    }
    let is_heading = |line: &str| line.trim_start().starts_with('[');
    let is_needed = |section: &str| {
        let first = section.lines().next().unwrap_or_default();
        let name = first.split(']').next().unwrap_or_default().trim_end();
        let is_selected =
            name.strip_suffix(selected).is_some_and(|it| it.ends_with(['[', ' ', '\t']));
        let section = section.to_ascii_lowercase();
        (is_selected || !is_heading(first)) && SOURCE_KEYS.iter().any(|key| section.contains(*key))
    };
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let sections = lines.chunk_by(|_, next| !is_heading(next)).map(|lines| lines.concat());
    sections.filter(|it: &String| is_valid(it) || is_needed(it)).collect()
}

fn warn_once(file: &Path, text: &str) {
    if REPORTED.lock().insert(file.to_owned()) {
        tracing::warn!("{text}");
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
