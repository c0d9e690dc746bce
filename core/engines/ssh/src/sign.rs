//! The endpoints that sign a client's key, or generate a key and sign it.

use std::sync::Arc;

use keypair::{Curve, KeyKind};
use sdk::{Context, Error, JsonSchema, Reply, Result, Routes, Seconds, Writes};
use serde::{Deserialize, Serialize};
use ssh_key::{certificate::CertType, encoding::Encode, public::KeyData};

use crate::{
    Ssh,
    certificate::{Certificate, Draft, Options, Signer, Terms},
    issuer::Issuers,
    key_lengths::KeyShape,
    limits, permissions, principals, private_key, public_key,
    role::{ROLES, Role},
};

/// The warning for a client that revokes the leases of these paths or of the mount.
const REVOCATION_WARNING: &str = "SSH certificates cannot be revoked. They stay valid until they \
    expire, or until the hosts stop trusting their CA.";

/// The parameters that `sign` and `issue` share.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Wanted {
    /// TTL of the certificate. Defaults to the role's setting.
    ttl: Seconds,
    /// Usernames or hostnames, separated by commas. The default is the role's default_user.
    #[schemars(extend("format" = "comma-separated"))]
    valid_principals: String,
    /// Type of the certificate: "user" (the default) or "host".
    #[schemars(extend("x-ignores-null" = true))]
    cert_type: Option<String>,
    /// Key ID, which hosts write to their logs. The role must have allow_user_key_ids.
    key_id: String,
    /// Critical options in addition to the role's default_critical_options.
    critical_options: Options,
    /// Extensions, which replace the role's defaults.
    extensions: Options,
}

#[derive(Deserialize, JsonSchema)]
struct Sign {
    /// Name of the role.
    role: String,
    /// Public key to sign, such as the content of id_ed25519.pub.
    public_key: String,
    #[serde(flatten)]
    wanted: Wanted,
}

#[derive(Deserialize, JsonSchema)]
struct Issue {
    /// Name of the role.
    role: String,
    /// Type of the new key: rsa (the default), ec or ed25519.
    #[schemars(extend("x-ignores-null" = true))]
    key_type: Option<String>,
    /// Size of the new key. The default is 4096 for rsa, and 256 for ec.
    #[serde(default)]
    key_bits: u32,
    #[serde(flatten)]
    wanted: Wanted,
}

#[derive(JsonSchema, Serialize)]
struct Signed {
    /// ID of the issuer that signed the certificate.
    issuer_id: String,
    #[serde(flatten)]
    certificate: Certificate,
}

#[derive(JsonSchema, Serialize)]
struct Issued {
    /// The new private key in PEM format. The server does not store it.
    private_key: String,
    /// The key_type of the request.
    private_key_type: String,
    #[serde(flatten)]
    signed: Signed,
}

/// A request that its role allows.
struct Approved {
    role_name: String,
    role: Role,
    issuer_id: String,
    signer: Arc<Signer>,
    terms: Terms,
    /// Key ID of the request, or empty.
    key_id: String,
    /// Whether default extensions are left out, because their templates need an entity.
    lacks_extensions: bool,
}

pub(crate) fn routes(routes: &mut Routes<Ssh>) {
    routes
        .at("sign/:role", "Signs a public key.")
        .survives_revocation(REVOCATION_WARNING)
        .write(sign)
        .writes(Writes::Nothing);
    routes
        .at("issue/:role", "Generates a key pair, and signs its public key.")
        .survives_revocation(REVOCATION_WARNING)
        .write(issue)
        .writes(Writes::Nothing);
}

async fn sign(_: &Ssh, cx: Context<'_>, input: Sign) -> Result<Reply<Signed>> {
    if input.public_key.is_empty() {
        return Err(Error::invalid("missing public_key"));
    }
    let key = public_key::parse(&input.public_key)?;
    let approved = approve(cx, input.role, input.wanted, KeyShape::of_key(&key)).await?;
    approved.reply(cx, key, |signed| signed).await
}

async fn issue(_: &Ssh, cx: Context<'_>, input: Issue) -> Result<Reply<Issued>> {
    let private_key_type = input.key_type.unwrap_or_else(|| "rsa".to_owned());
    let kind = private_key::kind(&private_key_type, input.key_bits)?;
    let approved = approve(cx, input.role, input.wanted, KeyShape::of_kind(kind)).await?;
    let key = private_key::generate(cx, kind).await?;
    let private_key = private_key::file(&key)?.as_str().to_owned();
    let issued = |signed| Issued { private_key, private_key_type, signed };
    approved.reply(cx, public_key::of_pair(&key)?, issued).await
}

/// Checks a request against its role, and loads the issuer. This needs only the type and size of
/// the key, so a rejected request generates no key.
async fn approve(
    cx: Context<'_>,
    role_name: String,
    wanted: Wanted,
    key: KeyShape<'static>,
) -> Result<Approved> {
    let role = ROLES.get(cx.view, &role_name).await?;
    let role = role.ok_or_else(|| Error::invalid(format!("Unknown role: {role_name}")))?;
    if !role.is_ca() {
        return Err(Error::invalid("the role issues one-time passwords; use one with key_type ca"));
    }

    role.ca.allowed_user_key_lengths.check(&key)?;
    if !wanted.key_id.is_empty() && !role.ca.allow_user_key_ids {
        return Err(Error::invalid("setting key_id is not allowed by role"));
    }
    limits::check_text("key_id", &wanted.key_id)?;
    let terms = terms(cx, &role, &wanted)?;
    let lacks_extensions =
        wanted.extensions.is_empty() && terms.extensions.len() < role.ca.default_extensions.len();

    let issuer = Issuers::load(cx.view).await?.get(&role.ca.issuer_ref)?.clone();
    let signer = issuer.signer(cx.view).await?;
    let issuer_id = issuer.issuer_id;
    let key_id = wanted.key_id;
    Ok(Approved { role_name, role, issuer_id, signer, terms, key_id, lacks_extensions })
}

fn terms(cx: Context<'_>, role: &Role, wanted: &Wanted) -> Result<Terms> {
    let cert_type = match wanted.cert_type.as_deref().unwrap_or("user") {
        "user" if role.ca.allow_user_certificates => CertType::User,
        "host" if role.ca.allow_host_certificates => CertType::Host,
        name @ ("user" | "host") => {
            return Err(Error::invalid(format!("cert_type '{name}' is not allowed by role")));
        }
        _ => return Err(Error::invalid("cert_type must be either 'user' or 'host'")),
    };
    let now = u64::try_from(cx.now.as_second()).unwrap_or(0);
    Ok(Terms {
        cert_type,
        principals: principals::resolve(role, cx.caller, cert_type, &wanted.valid_principals)?,
        valid_after: now.saturating_sub(role.ca.not_before_duration.unwrap_or_default().0),
        valid_before: now.saturating_add(role.lifetime(wanted.ttl, cx.mount)?),
        critical_options: permissions::critical_options(&role.ca, &wanted.critical_options)?,
        extensions: permissions::extensions(&role.ca, cx.caller, &wanted.extensions)?,
    })
}

impl Approved {
    /// Signs the certificate for a key. `data` makes the data of the reply.
    async fn reply<T: Serialize>(
        self,
        cx: Context<'_>,
        key: KeyData,
        data: impl FnOnce(Signed) -> T,
    ) -> Result<Reply<T>> {
        let key_id = self.key_id(cx, &key)?;
        let rsa_digest = self.role.ca.rsa_digest()?;
        let draft = Draft { key, key_id, terms: self.terms, rsa_digest };

        // RSA is slow, so it signs on another thread. The large curves sign here, but count against
        // the task's CPU budget.
        let certificate = match self.signer.private.kind() {
            KeyKind::Rsa(_) => {
                let signing =
                    cx.compute((self.signer, draft), |(signer, draft)| signer.sign(draft));
                Arc::unwrap_or_clone(signing.await?)
            }
            KeyKind::Ecdsa(Curve::P384 | Curve::P521) => {
                sdk::budget::spend(sdk::budget::LARGE).await;
                self.signer.sign(&draft)?
            }
            _ => self.signer.sign(&draft)?,
        };

        let reply = Reply::new(&data(Signed { issuer_id: self.issuer_id, certificate }))?;
        let warning = "the certificate lacks the default extensions with identity templates, \
                       because the token has no entity";
        Ok(if self.lacks_extensions { reply.with_warning(warning) } else { reply })
    }

    /// Returns the key ID of the request, or else fills in the role's `key_id_format`.
    fn key_id(&self, cx: Context<'_>, key: &KeyData) -> Result<String> {
        if !self.key_id.is_empty() {
            return Ok(self.key_id.clone());
        }

        let name = cx.caller.map_or("", |caller| caller.display_name.as_str());
        // The default is that of Vault, because the logs of hosts are searched for it.
        let format = match self.role.ca.key_id_format.as_str() {
            "" if name.is_empty() => "vault-{{public_key_hash}}",
            "" => "vault-{{token_display_name}}-{{public_key_hash}}",
            format => format,
        };

        let hash = hex::encode(crypto::sha256(&key.encode_vec().map_err(Error::internal)?));
        // The format can repeat the name, so cut the name to limit the memory. One extra character
        // keeps a long name too long for the check below.
        let name: String = name.chars().take(limits::TEXT_BYTES_MAX + 1).collect();
        // The display name comes last, so that braces in it stay text.
        let key_id = format
            .replace("{{public_key_hash}}", &hash)
            .replace("{{role_name}}", &self.role_name)
            .replace("{{token_display_name}}", &name.replace(char::is_control, "?"));
        limits::check_text("the key ID that key_id_format of the role gives", &key_id)?;
        Ok(key_id)
    }
}
