//! One-time passwords: clients get them from `creds`, and hosts check them at `verify`.

use std::time::Duration;

use sdk::{
    Collection, Context, Error, JsonSchema, LeaseCall, LeaseTerms, Leased, PathAuth, Reply, Result,
    Routes, Seconds, Sensitive, Writes,
};
use serde::{Deserialize, Serialize};

use crate::{
    Ssh,
    addresses::{ZERO_ADDRESS, parse_ip},
    limits::check_text,
    role::{ROLES, Role, items},
};

pub(crate) const PASSWORDS: Collection<Password> = Collection::new("otp/");

/// The password with which `vault-ssh-helper -verify-only` tests its connection.
const ECHO_REQUEST: &str = "verify-echo-request";
const ECHO_RESPONSE: &str = "verify-echo-response";

#[derive(Deserialize, Serialize)]
pub(crate) struct Password {
    pub(crate) login: Login,
    /// Unix time at which the password ends, even if the revocation of its lease is late.
    pub(crate) expires: i64,
}

/// The login for which an OTP is valid. The host must compare it with the actual login.
#[derive(Deserialize, JsonSchema, Serialize)]
pub struct Login {
    /// Username on the remote host.
    pub username: String,
    /// IP address of the host.
    pub ip: String,
    /// Name of the role.
    pub role_name: String,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct PasswordLease {
    /// Name of the password's record.
    pub(crate) hash: String,
}

#[derive(Deserialize, JsonSchema)]
struct Create {
    /// Name of the role.
    role: String,
    /// IP address of the host.
    #[serde(default)]
    ip: String,
    /// Username on the remote host. Defaults to the role's default_user.
    #[serde(default)]
    username: String,
}

#[derive(JsonSchema, Serialize)]
struct Created {
    /// The one-time password.
    key: String,
    /// Always "otp".
    key_type: String,
    username: String,
    ip: String,
    /// SSH port of the host.
    port: u16,
}

#[derive(Deserialize, JsonSchema)]
struct Verify {
    /// The OTP that the host received.
    #[serde(default)]
    otp: Sensitive,
}

#[derive(JsonSchema, Serialize)]
#[serde(untagged)]
enum Verified {
    Login(Login),
    Echo { message: &'static str },
}

pub(crate) fn routes(routes: &mut Routes<Ssh>) {
    routes
        .at("creds/:role", "Creates a one-time password for a user on a host.")
        .write(create)
        .writes(Writes::Local);
    routes
        .at("verify", "Verifies and consumes a one-time password, and returns its user and host.")
        .auth(PathAuth::None)
        .write(verify)
        .writes(Writes::Local);
    routes.lease::<PasswordLease>();
}

async fn create(_: &Ssh, cx: Context<'_>, input: Create) -> Result<Reply<Created>> {
    let ip = parse_ip(&input.ip)?;
    let role_name = input.role;
    let role = ROLES.get(cx.view, &role_name).await?;
    let role = role.ok_or_else(|| Error::invalid(format!("Role {role_name:?} not found")))?;
    if role.is_ca() {
        return Err(Error::invalid("the role issues certificates; use one with key_type otp"));
    }

    let username = username(&role, input.username)?;
    if !ZERO_ADDRESS.get_or_default(cx.view).await?.allows(&role_name, &role, ip)? {
        return Err(Error::invalid("Error validating IP: IP does not belong to role"));
    }

    // A requested lifetime of 0 selects the role's default. A lease cannot last longer than the
    // mount allows.
    let ttl = Duration::from_secs(role.lifetime(Seconds(0), cx.mount)?).min(cx.mount.max_ttl);
    let key = crypto::random::uuid();
    let ip = ip.to_string();
    let login = Login { username: username.clone(), ip: ip.clone(), role_name };
    let expires = cx.now.as_second().saturating_add_unsigned(ttl.as_secs());
    let lease = PasswordLease { hash: hash(&key) };
    PASSWORDS.put(&cx.view.local(), &lease.hash, &Password { login, expires })?;

    let created = Created { key, key_type: role.key_type, username, ip, port: role.otp.port };
    Reply::new(&created)?.with_lease(&lease, LeaseTerms { ttl, ..LeaseTerms::default() })
}

/// Returns the user for a password: the requested one if the role allows it, or else the default
/// for an empty request.
fn username(role: &Role, requested: String) -> Result<String> {
    if requested.is_empty() || requested == role.default_user {
        return Ok(role.default_user.clone());
    }
    check_text("username", &requested)?;
    if role.allowed_users == "*" || items(&role.allowed_users).any(|user| user == requested) {
        return Ok(requested);
    }
    Err(Error::invalid("username must be default_user of the role, or be in its allowed_users"))
}

async fn verify(_: &Ssh, cx: Context<'_>, input: Verify) -> Result<Reply<Verified>> {
    if input.otp.expose() == ECHO_REQUEST {
        return Reply::new(&Verified::Echo { message: ECHO_RESPONSE });
    }

    let local = cx.view.local();
    let hash = hash(input.otp.expose());
    let password = PASSWORDS.get(&local, &hash).await?;
    let password = password.filter(|password| cx.now.as_second() < password.expires);
    let password = password.ok_or_else(|| Error::invalid("OTP not found"))?;
    PASSWORDS.delete(&local, &hash)?;
    Reply::new(&Verified::Login(password.login))
}

/// Returns the name of a password's record. A password has 122 random bits, so it needs no salt.
pub(crate) fn hash(password: &str) -> String {
    hex::encode(crypto::sha256(password.as_bytes()))
}

impl Leased for PasswordLease {
    type Engine = Ssh;

    const KIND: &'static str = "otp";

    async fn revoke(self, _: &Ssh, call: LeaseCall<'_>) -> Result<()> {
        PASSWORDS.delete(&call.view.local(), &self.hash)
    }
}
