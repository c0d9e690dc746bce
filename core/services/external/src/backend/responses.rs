//! Translates the answers of a plugin, and defines what leases and tokens store for it.
//!
//! An error of the type `String` is the cause why an answer cannot be used.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use jiff::Timestamp;
use logical::{
    Alias, Call, Data, Error, HEADER_SEPARATOR, LateSecret, LeaseTerms, Login, Operation, Outcome,
    Raw, Response, Result, TokenType, Warnings, Wrap, WrapFormat,
};
use prost::Message;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

use crate::messages::{self, Answer, Names, duration};

/// The numbers of the token types in the protocol. Zero leaves the choice to the mount.
pub(super) const SERVICE: u32 = 1;
const BATCH: u32 = 2;
const DEFAULT_SERVICE: u32 = 3;
const DEFAULT_BATCH: u32 = 4;
/// Maximum number of header values in a response.
const HEADER_VALUES_MAX: usize = 1_000;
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
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) alias_custom_metadata: BTreeMap<String, String>,
    pub(super) bound_cidrs: Vec<String>,
    pub(super) issued: Timestamp,
    pub(super) ttl: u64,
    pub(super) max_ttl: u64,
    pub(super) explicit_max_ttl: u64,
    pub(super) period: u64,
}

pub(super) fn from_stored<T: DeserializeOwned>(stored: &Data) -> Result<T> {
    serde_json::to_vec(stored)
        .and_then(|text| serde_json::from_slice(&text))
        .map_err(Error::internal)
}

pub(super) fn to_stored(stored: &impl Serialize) -> Data {
    match serde_json::to_value(stored) {
        Ok(Value::Object(members)) => members,
        _ => Data::new(),
    }
}

impl StoredLogin {
    pub(super) fn new(login: &Login, issued: Timestamp) -> Self {
        Self {
            internal: login.internal.clone(),
            display_name: login.display_name.clone(),
            metadata: login.metadata.clone(),
            alias: login.alias.clone(),
            alias_custom_metadata: login.alias_custom_metadata.clone(),
            bound_cidrs: login.bound_cidrs.clone(),
            issued,
            ttl: login.ttl.as_secs(),
            max_ttl: login.max_ttl.as_secs(),
            explicit_max_ttl: login.explicit_max_ttl.as_secs(),
            period: login.period.as_secs(),
        }
    }
}

/// Returns what the lease of an imported secret stores. `data` is what its client has received.
pub fn imported_lease(internal: Data, data: Data) -> Data {
    to_stored(&StoredSecret { internal: Some(internal), data, ttl: 0, max_ttl: 0, renewable: true })
}

/// Returns what the token of an imported login stores.
pub fn imported_login(login: &Login, issued: Timestamp) -> Data {
    to_stored(&StoredLogin::new(login, issued))
}

/// Parses the JSON text of a message, which is an object or null.
pub(super) fn object(text: &str) -> Result<Option<Data>, String> {
    exact_json::check(text.as_bytes()).map_err(|error| error.to_string())?;

    match text {
        "" => Ok(None),
        // The error of the parser could repeat a secret.
        text => serde_json::from_str(text).map_err(|_| "its data is no JSON object".to_owned()),
    }
}

/// Returns the HTTP status that a plugin has chosen, if it is valid.
pub(super) fn http_status(number: i64) -> Option<u16> {
    let status = u16::try_from(number).ok().filter(|it| (200..600).contains(it))?;
    // A standby repeats a forwarded request after the status 421.
    Some(if status == 421 { 400 } else { status })
}

/// Joins the values of each header of a response. Fails if there are too many values.
pub(super) fn headers(sent: BTreeMap<String, Names>) -> Result<BTreeMap<String, String>, String> {
    let values = sent.values().flat_map(|it| &it.names).flat_map(|it| it.split(HEADER_SEPARATOR));
    if values.count() > HEADER_VALUES_MAX {
        return Err(format!("its response has more than {HEADER_VALUES_MAX} headers"));
    }
    let present = sent.into_iter().filter(|(_, values)| !values.names.is_empty());
    Ok(present.map(|(name, values)| (name, values.names.join(HEADER_SEPARATOR))).collect())
}

/// Reports whether a response carries nothing but headers. It then gets the same status as an
/// absent response.
pub(super) fn is_headers_only(sent: &messages::Response) -> bool {
    !sent.headers.is_empty()
        && matches!(sent.data.as_str(), "" | "null" | "{}")
        && sent.secret.is_none()
        && sent.auth.is_none()
        && sent.wrap_info.is_none()
        && sent.redirect.is_empty()
        && sent.warnings.is_empty()
}

/// Converts the parts that the responses to requests and to renewals have in common.
pub(super) fn common_parts(sent: &messages::Response) -> Result<Response, String> {
    let forced_wrap = sent.wrap_info.as_ref().filter(|it| it.ttl > 0).map(|it| {
        let format = if it.format == "jwt" { WrapFormat::Jwt } else { WrapFormat::Token };
        Box::new(Wrap { ttl: duration(it.ttl), format })
    });
    let data = object(&sent.data)?;
    let warnings = Warnings::received(sent.warnings.clone(), None, None);
    Ok(Response { data, forced_wrap, warnings, ..Response::none() })
}

/// Converts the response to a client's request. `is_unauthenticated` tells whether its path needs
/// no token.
pub(super) fn for_client(
    sent: messages::Response,
    call: &Call<'_>,
    is_unauthenticated: bool,
) -> Result<Response, String> {
    let asks_for_wrapping = call.request.wrap.is_some_and(|it| !it.ttl.is_zero());
    if is_headers_only(&sent) && !asks_for_wrapping {
        return Ok(Response { headers: headers(sent.headers)?, ..Response::none() });
    }

    let mut response = common_parts(&sent)?;
    let mut data = response.data.take();
    response.headers = headers(sent.headers)?;
    // A list without keys is "not found", unless its data has other members.
    let has_other_data = |it: &Data| !it.is_empty() && it.get("keys").is_none_or(Value::is_null);
    if !call.operation.lists() || data.as_ref().is_some_and(has_other_data) {
        response.outcome = Outcome::Found;
    }

    if let Some(secret) = sent.secret {
        response.lease = Some(lease(secret, data.clone().unwrap_or_default())?);
    }
    if let Some(auth) = sent.auth {
        if !is_unauthenticated || !call.mount.path.starts_with("auth/") {
            return Err("it returns a login at a path that is none".to_owned());
        }
        let login = login(auth)?;
        let internal = to_stored(&StoredLogin::new(&login, call.now));
        response.login = Some(Box::new(Login { internal, ..login }));
    }

    if !sent.redirect.is_empty() && !asks_for_wrapping && response.forced_wrap.is_none() {
        return redirect(response, sent.redirect);
    }
    // With the member `http_status_code`, the data describes a raw HTTP response.
    if let Some(raw) = data.take_if(|data| data.contains_key("http_status_code")) {
        add_raw(&mut response, &raw)?;
    } else if call.operation == Operation::Help
        && let Some(help) = data.take()
    {
        let content_type = "application/json".to_owned();
        let body = Value::Object(help).to_string().into();
        response.raw = Some(Box::new(Raw { status: 200, content_type, body }));
    }
    Ok(Response { data, ..response })
}

/// Turns a response into a redirect with status 307.
fn redirect(mut response: Response, location: String) -> Result<Response, String> {
    if location.contains(char::is_control) {
        return Err("the URL of its redirect contains a control character".to_owned());
    }
    response.headers.retain(|name, _| !name.eq_ignore_ascii_case("location"));
    response.headers.insert("Location".to_owned(), location);
    let raw = Raw { status: 307, content_type: String::new(), body: Bytes::new() };
    Ok(Response { raw: Some(Box::new(raw)), ..response })
}

/// Returns what revokes the secret of an answer, even if the answer also has an error.
pub(super) fn secret(answer: &Answer) -> Result<LateSecret> {
    let Some(messages::Response { secret: Some(secret), data, .. }) = &answer.response else {
        return Ok(None);
    };
    let data = object(data).ok().flatten().unwrap_or_default();
    Ok(lease(secret.clone(), data).map_err(Error::internal)?.internal)
}

/// Returns the terms of a secret's lease, which stores all that a renewal or revocation sends back.
fn lease(secret: messages::Secret, data: Data) -> Result<LeaseTerms, String> {
    let lease = secret.lease.unwrap_or_default();
    let ttl = duration(lease.ttl);
    let max_ttl = duration(lease.max_ttl);
    let renewable = lease.renewable;

    let internal = object(&secret.internal_data)?;
    let stored =
        StoredSecret { internal, data, ttl: ttl.as_secs(), max_ttl: max_ttl.as_secs(), renewable };
    Ok(LeaseTerms { ttl, max_ttl, renewable, internal: Some(to_stored(&stored)), response: None })
}

/// Decodes and converts a login. The size is checked first, because the decoded form can be much
/// larger.
pub(super) fn login(encoded: Bytes) -> Result<Login, String> {
    if encoded.len() > LOGIN_BYTES_MAX {
        return Err(format!("its login has more than {LOGIN_BYTES_MAX} bytes"));
    }

    let auth = messages::Auth::decode(encoded).map_err(|error| error.to_string())?;
    let lease = auth.lease.unwrap_or_default();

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
        token_type: token_type(auth.token_type),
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

fn alias(sent: messages::Alias) -> Alias {
    Alias { name: sent.name, metadata: sent.metadata }
}

/// Returns the type of token with this number, or `None` if the mount chooses it.
const fn token_type(number: u32) -> Option<TokenType> {
    match number {
        SERVICE | DEFAULT_SERVICE => Some(TokenType::Service),
        BATCH | DEFAULT_BATCH => Some(TokenType::Batch),
        _ => None,
    }
}

/// Adds the body and the headers that the members `http_…` of a response describe.
fn add_raw(response: &mut Response, data: &Data) -> Result<(), String> {
    let text = |name: &str| data.get(name).and_then(Value::as_str).unwrap_or_default();
    let status = data.get("http_status_code").and_then(Value::as_i64).and_then(http_status);
    let status = status.ok_or("its HTTP status is invalid")?;

    // Go encodes bytes with base64, and leaves a text as it is. So a body that is no valid base64
    // is used unchanged.
    let body = if status == 204 { "" } else { text("http_raw_body") };
    let body = STANDARD.decode(body).unwrap_or_else(|_| body.into()).into();
    response.raw =
        Some(Box::new(Raw { status, content_type: text("http_content_type").to_owned(), body }));

    for (member, header) in [
        ("http_raw_cache_control", "Cache-Control"),
        ("http_raw_pragma", "Pragma"),
        ("http_www_authenticate", "WWW-Authenticate"),
    ] {
        if !text(member).is_empty() {
            response.headers.retain(|name, _| !name.eq_ignore_ascii_case(header));
            response.headers.insert(header.to_owned(), text(member).replace(HEADER_SEPARATOR, " "));
        }
    }
    Ok(())
}
