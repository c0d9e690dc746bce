//! Finds the AWS credentials of a storage backend: an access key in its stanza or in variables, a
//! profile, or a role.

use std::future::ready;

use plugin_api::{Account, EnvironmentLookup, Error, Result, Settings};
use watched::{Credential, Watched};

use super::{
    Credentials, Environment,
    profiles::{profile_changes, restrict_to_profile},
};
use crate::{
    Http, Variables,
    cache::{Cache, Expiring, classified},
};

/// Removes the settings `access_key`, `secret_key` and `session_token`, and returns the credentials
/// of a storage. The first use gets those of a profile or a role, with requests through `http`.
pub async fn storage_credentials(
    settings: &mut Settings,
    environment: &EnvironmentLookup,
    region: &str,
    http: Http,
) -> Result<Cache<Credentials>> {
    let mut variables = super::variables(environment.as_ref());
    // The SDK would ask the instance for a region.
    variables.insert("AWS_REGION".to_owned(), region.to_owned());

    match access_key(settings, &variables, environment)? {
        Some(key) => {
            // The cache fetches the key again when one of its files changes. `None` means no
            // expiry.
            let changes = key.clone();
            let fetch = move || ready(Ok((Credentials::clone(&key.get()), None)));
            Ok(Cache::following(move || changes.version(), fetch))
        }
        None => cache_of_profile_or_role(variables, http),
    }
}

/// Returns the access key that [`storage_credentials`] uses with these settings.
pub fn storage_account(
    mut settings: Settings,
    environment: &EnvironmentLookup,
) -> Result<Option<Account>> {
    let variables = super::variables(environment.as_ref());
    match access_key(&mut settings, &variables, environment)? {
        Some(key) => Ok(Some(Account::AwsAccessKey(key.get().access_key_id().to_owned()))),
        None => super::account(&variables),
    }
}

/// Reports whether [`storage_credentials`] uses an access key with these settings, and so calls no
/// login service.
pub fn has_storage_key(settings: &Settings, environment: &EnvironmentLookup) -> bool {
    settings.clone().take_filled("access_key").is_some()
        || environment("AWS_ACCESS_KEY_ID").is_some_and(|id| !id.is_empty())
}

/// Returns the access key of the settings, or else that of the variables.
fn access_key(
    settings: &mut Settings,
    variables: &Variables,
    environment: &EnvironmentLookup,
) -> Result<Option<Watched<Credentials>>> {
    let mut take = |name| Credential::take(settings, name, &**environment);
    let configured = [take("access_key")?, take("secret_key")?, take("session_token")?];
    let inherited = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"]
        .map(|name| variables.get(name).cloned().map(Credential::from));

    // The parts of a key never come from both places.
    let (key, names) = if configured.iter().any(Option::is_some) {
        (configured, "access_key and secret_key")
    } else if inherited.iter().take(2).any(Option::is_some) {
        (inherited, "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
    } else {
        return Ok(None);
    };
    let [Some(id), Some(secret), token] = key else {
        return Err(Error::config(format!("the access key is incomplete; set both {names}")));
    };

    let key = Watched::new(move |files| {
        let token = token.as_ref().map(|token| token.read(files));
        let token = token.as_ref().map(|token| token.expose().as_str());
        checked_credentials(id.read(files).expose(), secret.read(files).expose(), token)
    });
    key.map(Some)
}

/// Returns credentials without surrounding white space. Fails if a header cannot contain them.
fn checked_credentials(id: &str, secret: &str, token: Option<&str>) -> Result<Credentials> {
    let id = header_value("the ID of the access key", id)?;
    let token = token.map(|token| header_value("the session token", token)).transpose()?;
    Ok(Credentials::new(id, secret.trim(), token, None, "storage"))
}

/// Trims a value, and checks that a header can contain it. `name` describes the value in the error.
fn header_value(name: &str, value: &str) -> Result<String> {
    let value = value.trim();
    if value.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Ok(value.to_owned());
    }
    Err(Error::config(format!("{name} has a blank or a character that is not ASCII; correct it")))
}

/// Returns a cache for the credentials of a profile or a role. Its first use fetches them.
fn cache_of_profile_or_role(mut variables: Variables, http: Http) -> Result<Cache<Credentials>> {
    if !restrict_to_profile(&mut variables)? {
        check_role(&variables)?;
    }

    let changes = profile_changes(variables.clone());
    let version = move || changes.version();
    Ok(Cache::following(version, move || fetch_with_sdk(http.clone(), variables.clone())))
}

/// Gets new credentials of a profile or a role. Reads the files with profiles again.
async fn fetch_with_sdk(http: Http, variables: Variables) -> Result<Expiring<Credentials>> {
    let environment = Environment::load(&http, variables).await;
    let found = environment.credentials("correct the profile, or configure an access key").await;
    // `classified` makes the error final if the source has refused the request.
    let found = found.map_err(|error| classified(&http, error))?;

    let credentials = checked_credentials(
        found.access_key_id(),
        found.secret_access_key(),
        found.session_token(),
    )?;
    Ok((credentials, found.expiry()))
}

/// Refuses variables that name an identity which does not work. The SDK would take the role of the
/// machine instead, which may have more rights.
fn check_role(variables: &Variables) -> Result<()> {
    let has = |name| variables.contains_key(name);
    if let Some(profile) = variables.get("AWS_PROFILE") {
        return Err(Error::config(format!(
            "the profile {profile:?} of AWS_PROFILE is missing or has no credentials; add an access key, a role, \
             SSO or a process, or remove the variable"
        )));
    }

    let has_web_identity = has("AWS_WEB_IDENTITY_TOKEN_FILE") && has("AWS_ROLE_ARN");
    let has_container_role =
        has("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") || has("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    if has_web_identity || has_container_role {
        return Ok(());
    }

    let disabled = variables.get("AWS_EC2_METADATA_DISABLED");
    if has("AWS_ROLE_ARN") {
        Err(Error::config(
            "the role has no token; set AWS_WEB_IDENTITY_TOKEN_FILE for AWS_ROLE_ARN",
        ))
    } else if disabled.is_some_and(|it| it.eq_ignore_ascii_case("true")) {
        Err(Error::config(
            "there are no credentials, and AWS_EC2_METADATA_DISABLED is set; set access_key and \
             secret_key",
        ))
    } else {
        Ok(())
    }
}
