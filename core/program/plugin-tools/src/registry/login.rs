//! Finds the credentials for a registry: in variables, or where `docker login` has stored them.

use std::{
    env,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD};
use oci_client::secrets::RegistryAuth;
use plugin_api::bounded;
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    process::Command,
    time::timeout,
};

use crate::error::{Error, Result};

const USER: &str = "STRONGROOM_REGISTRY_USERNAME";
const PASSWORD: &str = "STRONGROOM_REGISTRY_PASSWORD";
/// What to do if a registry refuses a request.
const REMEDY: &str = "run \"docker login\" with an account that has access, or set \
                      STRONGROOM_REGISTRY_USERNAME and STRONGROOM_REGISTRY_PASSWORD";
/// The user name with which a credential helper marks its secret as an identity token.
const TOKEN_USER: &str = "<token>";
/// The name under which Docker stores the credentials for Docker Hub.
const DOCKER_HUB: &str = "https://index.docker.io/v1/";
/// Maximum size of `config.json`, and of the output of a credential helper.
const JSON_BYTES_MAX: u64 = 16 << 20;
/// Time limit for a credential helper, which may ask the user for a passphrase.
const HELPER_TIMEOUT: Duration = Duration::from_secs(60);

/// The credentials for one registry. The default is anonymous access.
#[derive(Default)]
pub(super) struct Login {
    /// Credentials that the OCI client can send as they are.
    pub(super) direct: Option<RegistryAuth>,
    /// An OAuth 2.0 refresh token, for which the registry's token service issues access tokens.
    pub(super) identity_token: Option<String>,
    /// Reason why the configured credential helper has returned no credentials.
    helper_failure: Option<String>,
}

impl Login {
    /// Returns the credentials in the variables, or else those of Docker.
    pub(super) async fn find(host: &str) -> Result<Self> {
        let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
        match (variable(USER), variable(PASSWORD)) {
            (Some(user), Some(password)) => Ok(Self::new(&user, &password)),
            (None, None) => of_docker(&server_name(host)).await,
            _ => Err(Error::new(format!("set both {USER} and {PASSWORD}, or neither"))),
        }
    }

    fn new(user: &str, secret: &str) -> Self {
        if user == TOKEN_USER {
            return Self { identity_token: Some(secret.to_owned()), ..Self::default() };
        }
        let direct = RegistryAuth::Basic(user.to_owned(), secret.to_owned());
        Self { direct: Some(direct), ..Self::default() }
    }

    pub(super) const fn is_anonymous(&self) -> bool {
        self.direct.is_none() && self.identity_token.is_none()
    }

    /// Returns the advice for a user whose credentials the registry has rejected.
    pub(super) fn remedy(&self) -> String {
        self.helper_failure.as_ref().map_or(REMEDY.to_owned(), |why| format!("{why}; {REMEDY}"))
    }
}

/// Returns the credentials that Docker has for a server. The credential helper that `config.json`
/// names comes first, and then the entries in the file itself.
async fn of_docker(server: &str) -> Result<Login> {
    let home = || env::home_dir().map(|home| home.join(".docker"));
    let folder = env::var_os("DOCKER_CONFIG").filter(|value| !value.is_empty());
    let Some(folder) = folder.map(PathBuf::from).or_else(home) else {
        return Ok(Login::default());
    };

    let path = folder.join("config.json");
    let failed = |why: &dyn std::fmt::Display| {
        Error::new(format!("cannot read the logins in {}: {why}; {REMEDY}", path.display()))
    };
    let config = read_config(&path).map_err(|error| failed(&error))?;

    let helper = entries(&config, "credHelpers", server).next().or(config.get("credsStore"));
    let mut helper_failure = None;
    if let Some(name) = helper.and_then(Value::as_str).filter(|name| !name.is_empty()) {
        let program = format!("docker-credential-{name}");
        let late = |_| Err(io::Error::other(format!("no answer within {HELPER_TIMEOUT:?}")));
        match timeout(HELPER_TIMEOUT, of_helper(&program, server)).await.unwrap_or_else(late) {
            Ok(login) => return Ok(login),
            // The file may have credentials too, and a public repository needs none.
            Err(error) => helper_failure = Some(format!("{program} returned no login: {error}")),
        }
    }

    for entry in entries(&config, "auths", server) {
        let login = of_entry(entry).ok_or_else(|| {
            failed(&format!("the entry for {server} is not USER:PASSWORD in base64"))
        })?;
        if !login.is_anonymous() {
            return Ok(Login { helper_failure, ..login });
        }
    }
    Ok(Login { helper_failure, ..Login::default() })
}

/// Reads Docker's configuration. Returns null if the file is missing or empty.
fn read_config(path: &Path) -> io::Result<Value> {
    let content = match bounded::read_text(path, JSON_BYTES_MAX) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Value::Null),
        content => content?,
    };
    match content.trim_end() {
        "" => Ok(Value::Null),
        json => Ok(serde_json::from_str(json)?),
    }
}

/// Returns the name under which Docker stores the credentials for a host or a URL.
fn server_name(address: &str) -> String {
    let address = address.trim().to_ascii_lowercase();
    let host = address.rsplit("://").next().and_then(|rest| rest.split('/').next());
    match host.unwrap_or_default() {
        "docker.io" | "index.docker.io" | "registry-1.docker.io" => DOCKER_HUB.to_owned(),
        other => other.to_owned(),
    }
}

/// Returns the entries for a server in a table of the configuration, with the exact name first.
fn entries<'c>(config: &'c Value, table: &str, server: &str) -> impl Iterator<Item = &'c Value> {
    let all = config.get(table).and_then(Value::as_object).into_iter().flatten();
    let mut found: Vec<_> = all.filter(|(name, _)| server_name(name) == server).collect();
    found.sort_by_key(|(name, _)| name.as_str() != server);
    found.into_iter().map(|(_, entry)| entry)
}

/// Returns a string member unless it is empty. Like Docker, ignores the case of the name.
fn member<'v>(object: &'v Value, name: &str) -> Option<&'v str> {
    let (_, value) = object.as_object()?.iter().find(|(key, _)| key.eq_ignore_ascii_case(name))?;
    value.as_str().filter(|text| !text.is_empty())
}

/// Converts an entry of `auths`. Returns `None` if its member `auth` is malformed.
fn of_entry(entry: &Value) -> Option<Login> {
    let decoded;
    let pair = match member(entry, "auth") {
        Some(encoded) => {
            // The command `echo USER:PASSWORD | base64` adds line breaks before and after encoding.
            let digits = encoded.replace(['\r', '\n', ' ', '='], "");
            decoded = String::from_utf8(STANDARD_NO_PAD.decode(digits).ok()?).ok()?;
            Some(decoded.trim_end_matches(['\r', '\n']).split_once(':')?)
        }
        None => member(entry, "username").zip(member(entry, "password")),
    };

    let token = |name| member(entry, name).map(|token| token.trim().to_owned());
    let identity_token = token("identitytoken");
    // With an identity token, Docker stores the user name and an empty password.
    let pair = pair.filter(|(_, password)| !password.is_empty() || identity_token.is_none());

    let login = pair.map(|(user, password)| Login::new(user, password)).unwrap_or_default();
    Some(Login {
        direct: login.direct.or_else(|| token("registrytoken").map(RegistryAuth::Bearer)),
        identity_token: identity_token.or(login.identity_token),
        helper_failure: None,
    })
}

/// Runs a credential helper from `PATH`. The helper inherits standard error, for its prompts.
async fn of_helper(program: &str, server: &str) -> io::Result<Login> {
    if program.contains('/') {
        return Err(io::Error::other("the name of a credential helper cannot be a path"));
    }

    let mut command = Command::new(program);
    command.arg("get").stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // A helper may exit without reading its input.
        drop(stdin.write_all(server.as_bytes()).await);
    }

    let mut output = Vec::new();
    if let Some(stdout) = child.stdout.take() {
        stdout.take(JSON_BYTES_MAX).read_to_end(&mut output).await?;
    }
    let status = child.wait().await?;
    if !status.success() {
        // Helpers print errors as plain text. JSON could contain the secret.
        let output = String::from_utf8_lossy(&output);
        let message = outbound::excerpt(output.split('{').next().unwrap_or_default());
        return Err(io::Error::other(format!("{message} ({status})")));
    }

    let answer: Value = serde_json::from_slice(&output)?;
    let secret = member(&answer, "Secret").ok_or_else(|| io::Error::other("it has no secret"))?;
    Ok(Login::new(member(&answer, "Username").unwrap_or_default(), secret))
}
