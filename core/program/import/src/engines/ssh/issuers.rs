//! Converts the single CA of Vault's SSH engine, and the issuers of OpenBao's.

use engine_ssh::import;
use logical::Data;
use sdk::Sensitive;
use zeroize::Zeroizing;

use crate::{
    Result,
    part::{Entry, Part},
    report::ItemKind,
    target::Target,
};

/// The entries of the single CA: each with JSON, and in the oldest format with only the key.
const PUBLIC_KEY: [&str; 2] = ["config/ca_public_key", "public_key"];
const PRIVATE_KEY: [&str; 2] = ["config/ca_private_key", "config/ca_bundle"];
const MIGRATION_LOG: &str = "config/migrationLog";

/// The keys of the single CA.
struct CaKeys {
    /// A line in the format of `authorized_keys`.
    public: String,
    /// The key in PEM.
    private: Sensitive,
}

pub(super) async fn convert(part: &Part<'_>) -> Result {
    part.each("config/issuer/", "issuer/", ItemKind::SshIssuer, issuer).await?;
    part.each("config/issuers", "config/issuers", ItemKind::Setting, async |entry, target| {
        default_issuer(part, entry, target).await
    })
    .await?;
    convert_single_ca(part).await
}

async fn issuer(entry: Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    record.take_version("version", 1)?;
    let name: String = record.take("name")?;
    let pem: Sensitive = record.take("private_key")?;
    let line = record.take("public_key")?;
    record.ignore(&["id"]);
    record.finish()?;

    Ok(import::add_issuer(target.view, &entry.name, &name, &pem, line).await?)
}

async fn default_issuer(part: &Part<'_>, entry: Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    let id: String = record.take("default")?;
    record.finish()?;
    if id.is_empty() {
        return Ok(());
    }

    if target.read(&format!("issuer/{id}")).await.is_err() {
        part.note("The default issuer has not moved. Select another one in config/issuers.");
        return Ok(());
    }
    set_default(target, id).await
}

/// Converts the single CA to the default issuer.
async fn convert_single_ca(part: &Part<'_>) -> Result {
    part.covered(&[PUBLIC_KEY.as_slice(), &PRIVATE_KEY, &[MIGRATION_LOG]].concat());
    let Some(keys) = read_single_ca(part).transpose() else { return Ok(()) };

    let moved = part.item("config/ca", ItemKind::SshIssuer, async |target| {
        let keys = keys?;
        let id = crypto::random::uuid();
        import::add_issuer(target.view, &id, "", &keys.private, keys.public).await?;
        set_default(target, id).await
    });
    moved.await.map(drop)
}

/// Returns the keys of the single CA. Returns `None` if there is no such CA, or if OpenBao has
/// converted it to an issuer. OpenBao keeps the old entries, even after that issuer is deleted.
fn read_single_ca(part: &Part<'_>) -> Result<Option<CaKeys>> {
    let public = read_key(part, PUBLIC_KEY)?;
    let private = read_key(part, PRIVATE_KEY)?;
    let migration_log = part.record(MIGRATION_LOG)?;

    let both = Zeroizing::new([public.expose(), private.expose()].concat());
    if both.is_empty() {
        return Ok(None);
    }
    if let Some(mut log) = migration_log
        && log.take::<String>("hash")? == hex::encode(crypto::hash::sha256(both.as_bytes()))
    {
        return Ok(None);
    }
    Ok(Some(CaKeys { public: public.expose().to_owned(), private }))
}

/// Returns a key of the single CA, or an empty text.
fn read_key(part: &Part<'_>, [current, oldest]: [&str; 2]) -> Result<Sensitive> {
    let Some(mut record) = part.record(current)? else {
        let bare_key = part.get(oldest)?.unwrap_or_default();
        return Ok(String::from_utf8_lossy(&bare_key).into_owned().into());
    };
    let key = record.take("key")?;
    record.finish().map(|_| key)
}

async fn set_default(target: &Target<'_>, id: String) -> Result {
    let parameters = Data::from_iter([("default".to_owned(), id.into())]);
    target.write("config/issuers", parameters).await.map(drop)
}
