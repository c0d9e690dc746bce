//! Translates the answers of a plugin, and defines what leases and tokens store for it.
//!
//! An error of the type `String` is the cause why an answer cannot be used.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use jiff::Timestamp;
use logical::{
    Alias, Call, Code, Data, Error, LateSecret, LeaseTerms, Login, Operation, Raw, Response,
    Result, TokenType,
};
use prost::Message;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

use crate::messages::{self, Answer, Failure, duration};

/// Numbers of the types of tokens. The others leave the choice to the mount.
pub(super) const SERVICE: u32 = 1;
const BATCH: u32 = 2;
/// Maximum size of a login with its groups.
const LOGIN_BYTES_MAX: usize = 512 << 10;

/// What the lease of a secret stores. A plugin gets all of it back.
#[derive(Deserialize, Serialize)]
pub(super) struct StoredSecret {
    pub(super) internal: Option<Data>,
    /// The data of the response.
    pub(super) data: Data,
    /// The TTL that the plugin has asked for, in seconds.
    pub(super) ttl: u64,
    pub(super) max_ttl: u64,
    pub(super) renewable: bool,
}

/// What the token of a login stores. Times are in seconds.
#[derive(Deserialize, Serialize)]
pub(super) struct StoredLogin {
    pub(super) internal: Data,
    pub(super) display_name: String,
    pub(super) metadata: BTreeMap<String, String>,
    pub(super) alias: Option<Alias>,
    pub(super) bound_cidrs: Vec<String>,
    pub(super) issued: Timestamp,
    pub(super) ttl: u64,
    pub(super) max_ttl: u64,
    pub(super) explicit_max_ttl: u64,
    pub(super) period: u64,
}

fn read<T: DeserializeOwned>(stored: &Data) -> Result<T> {
    serde_json::to_vec(stored)
        .and_then(|text| serde_json::from_slice(&text))
        .map_err(Error::internal)
}

fn members(stored: &impl Serialize) -> Data {
    match serde_json::to_value(stored) {
        Ok(Value::Object(members)) => members,
        _ => Data::new(),
    }
}

impl StoredSecret {
    pub(super) fn read(stored: &Data) -> Result<Self> {
        read(stored)
    }
}

impl From<StoredSecret> for Data {
    fn from(stored: StoredSecret) -> Self {
        members(&stored)
    }
}

impl From<StoredLogin> for Data {
    fn from(stored: StoredLogin) -> Self {
        members(&stored)
    }
}

impl StoredLogin {
    pub(super) fn new(login: &Login, issued: Timestamp) -> Self {
        Self {
            internal: login.internal.clone(),
            display_name: login.display_name.clone(),
            metadata: login.metadata.clone(),
            alias: login.alias.clone(),
            bound_cidrs: login.bound_cidrs.clone(),
            issued,
            ttl: login.ttl.as_secs(),
            max_ttl: login.max_ttl.as_secs(),
            explicit_max_ttl: login.explicit_max_ttl.as_secs(),
            period: login.period.as_secs(),
        }
    }

    pub(super) fn read(stored: &Data) -> Result<Self> {
        read(stored)
    }
}

/// Returns what the lease of an imported secret stores. `data` is what its client has received.
pub fn imported_lease(internal: Data, data: Data) -> Data {
    StoredSecret { internal: Some(internal), data, ttl: 0, max_ttl: 0, renewable: true }.into()
}

/// Returns what the token of an imported login stores.
pub fn imported_login(login: &Login, issued: Timestamp) -> Data {
    StoredLogin::new(login, issued).into()
}

/// Parses the JSON text of a message, which is an object or null.
pub(super) fn object(text: &str) -> Result<Option<Data>, String> {
    match text {
        "" => Ok(None),
        // The error of the parser could repeat a secret.
        text => serde_json::from_str(text).map_err(|_| "its data is no JSON object".to_owned()),
    }
}

/// Returns the response of an answer, or its error. `is_plain` selects the form of a login's error.
pub(super) fn check(answer: Answer, is_plain: bool) -> Result<Option<messages::Response>> {
    let Answer { response, error } = answer;
    let refusal = response.as_ref().and_then(|response| refusal(&response.data));
    match (error.map(|it| failure(&it, response.is_some(), is_plain)), refusal) {
        (None, None) => Ok(response),
        (Some(error), None) => Err(error),
        (error, Some(text)) => {
            Err(Error::new(error.map_or(Code::InvalidRequest, |it| it.code), text))
        }
    }
}

/// Returns the text of a response that consists of an error.
fn refusal(text: &str) -> Option<String> {
    let mut data = text.contains("\"error\"").then(|| object(text))?.ok()??;
    data.remove("data");
    data.get("error").filter(|_| data.len() == 1)?.as_str().map(str::to_owned)
}

/// Converts the error of a plugin. Its code never makes the node repeat the request. With
/// `blames_client`, an error without a kind counts as an invalid request.
pub(super) fn failure(failure: &Failure, blames_client: bool, is_plain: bool) -> Error {
    let code = match (failure.kind, failure.status) {
        (4 | 7, _) | (3, 400) => Code::InvalidRequest,
        (5, _) | (3, 405) => Code::UnsupportedOperation,
        (6, _) => Code::UnsupportedPath,
        (8, _) | (3, 401 | 403) => Code::PermissionDenied,
        (3, 404) => Code::NotFound,
        (3, 412) => Code::PreconditionFailed,
        (3, 413) => Code::TooLarge,
        (3, 415) => Code::UnsupportedMediaType,
        (3, 429) => Code::RateLimited,
        (3, 502..=504) => Code::Upstream,
        (3, 400..500) => Code::InvalidRequest,
        (3, _) => Code::Internal,
        _ if blames_client || failure.message == "invalid credentials" => Code::InvalidRequest,
        _ => Code::Internal,
    };
    match is_plain {
        true => Error::new(code, failure.message.clone()),
        false => Error::listed(code, &failure.message),
    }
}

/// Converts the response to a client's request. `is_open` tells whether its path needs no token.
pub(super) fn for_client(
    sent: messages::Response,
    call: &Call<'_>,
    is_open: bool,
) -> Result<Response, String> {
    if !sent.redirect.is_empty() || sent.wrap_info.is_some_and(|it| it.ttl > 0) {
        return Err("it redirects or wraps its response, which this server does not support".into());
    }
    let mut data = object(&sent.data)?;
    let headers = sent.headers.into_iter().map(|(name, values)| (name, values.names.join(", ")));
    let mut response =
        Response { warnings: sent.warnings, headers: headers.collect(), ..Response::none() };
    if let Some(secret) = sent.secret {
        response.lease = Some(lease(secret, data.clone().unwrap_or_default())?);
    }
    if let Some(auth) = sent.auth {
        if !is_open || !call.mount.path.starts_with("auth/") {
            return Err("it returns a login at a path that is none".to_owned());
        }
        let login = login(auth)?;
        let internal = StoredLogin::new(&login, call.now).into();
        response.login = Some(Box::new(Login { internal, ..login }));
    }
    if let Some(raw) = data.take_if(|data| data.contains_key("http_status_code")) {
        add_raw(&mut response, &raw)?;
    } else if let Some(help) = data.take_if(|_| call.operation == Operation::Help) {
        let (content_type, body) =
            ("application/json".to_owned(), Value::Object(help).to_string().into());
        response.raw = Some(Box::new(Raw { status: 200, content_type, body }));
    }
    Ok(Response { data, ..response })
}

/// Returns what revokes the secret of an answer, even if the answer also has an error.
pub(super) fn secret(answer: &Answer) -> Result<LateSecret> {
    let Some(messages::Response { secret: Some(secret), data, .. }) = &answer.response else {
        return Ok(None);
    };
    let data = object(data).ok().flatten().unwrap_or_default();
    Ok(lease(secret.clone(), data).map_err(Error::internal)?.internal)
}

fn lease(secret: messages::Secret, data: Data) -> Result<LeaseTerms, String> {
    let lease = secret.lease.unwrap_or_default();
    let (ttl, max_ttl, renewable) = (duration(lease.ttl), duration(lease.max_ttl), lease.renewable);
    let internal = object(&secret.internal_data)?;
    let stored =
        StoredSecret { internal, data, ttl: ttl.as_secs(), max_ttl: max_ttl.as_secs(), renewable };
    Ok(LeaseTerms { ttl, max_ttl, renewable, internal: Some(stored.into()) })
}

pub(super) fn login(encoded: Bytes) -> Result<Login, String> {
    if encoded.len() > LOGIN_BYTES_MAX {
        return Err(format!("its login has more than {LOGIN_BYTES_MAX} bytes"));
    }
    let auth = messages::Auth::decode(encoded).map_err(|error| error.to_string())?;
    let lease = auth.lease.unwrap_or_default();
    let alias = |alias: messages::Alias| Alias { name: alias.name, metadata: alias.metadata };
    Ok(Login {
        display_name: auth.display_name,
        policies: auth.policies,
        no_default_policy: auth.no_default_policy,
        metadata: auth.metadata,
        ttl: duration(lease.ttl),
        max_ttl: duration(lease.max_ttl),
        explicit_max_ttl: duration(auth.explicit_max_ttl),
        period: duration(auth.period),
        num_uses: auth.num_uses.max(0),
        token_type: match auth.token_type {
            SERVICE => Some(TokenType::Service),
            BATCH => Some(TokenType::Batch),
            _ => None,
        },
        renewable: lease.renewable,
        bound_cidrs: auth.bound_cidrs,
        internal: object(&auth.internal_data)?.unwrap_or_default(),
        alias_custom_metadata: auth
            .alias
            .iter()
            .flat_map(|it| it.custom_metadata.clone())
            .collect(),
        alias: auth.alias.map(alias),
        groups: auth.group_aliases.into_iter().map(alias).collect(),
        ..Login::default()
    })
}

/// Adds the body and the headers that the members `http_…` of a response describe.
fn add_raw(response: &mut Response, data: &Data) -> Result<(), String> {
    let text = |name: &str| data.get(name).and_then(Value::as_str).unwrap_or_default();
    let status =
        data.get("http_status_code").and_then(Value::as_u64).and_then(|it| u16::try_from(it).ok());
    let status = status.filter(|it| (200..600).contains(it)).ok_or("its HTTP status is invalid")?;
    // Go encodes bytes with base64, and leaves a text as it is.
    let body = text("http_raw_body");
    let body = STANDARD.decode(body).unwrap_or_else(|_| body.into()).into();
    response.raw =
        Some(Box::new(Raw { status, content_type: text("http_content_type").to_owned(), body }));
    for (member, header) in [
        ("http_raw_cache_control", "Cache-Control"),
        ("http_raw_pragma", "Pragma"),
        ("http_www_authenticate", "WWW-Authenticate"),
    ] {
        if !text(member).is_empty() {
            response.headers.insert(header.to_owned(), text(member).to_owned());
        }
    }
    Ok(())
}
