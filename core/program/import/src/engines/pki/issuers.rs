//! Converts the keys and issuers of a PKI mount, with their chains and defaults.

use engine_pki::import;
use jiff::Timestamp;
use logical::Data;
use sdk::Sensitive;
use serde_json::Value;
use zeroize::Zeroizing;

use super::{settings::URL_LISTS, take_revocation_time};
use crate::{
    Error, Result,
    part::{Entry, Part},
    record::{Record, text},
    report::ItemKind,
    target::Target,
};

const ISSUERS: &str = "config/issuer/";
const BUNDLE: &str = "config/ca_bundle";
const MIGRATION_LOG: &str = "config/legacyMigrationBundleLog";

/// The bits of the field `usage`.
const ISSUING: u64 = 2;
const CRL_SIGNING: u64 = 4;
const OCSP_SIGNING: u64 = 8;

/// An issuer that has moved. Its chain and its revocation move later, when all issuers exist.
struct MovedIssuer {
    id: String,
    /// The parameters that were written to `issuer/<id>`.
    settings: Data,
    manual_chain: Vec<String>,
    /// The certificates in PEM.
    chain: Vec<String>,
    revoked: Option<Timestamp>,
}

/// An issuer that has moved, and that the source has revoked.
pub(super) struct RevokedIssuer {
    pub(super) id: String,
    pub(super) time: Timestamp,
}

/// Converts keys and issuers. Returns the revoked issuers, whose revocations have not moved yet.
pub(super) async fn convert(part: &Part<'_>) -> Result<Vec<RevokedIssuer>> {
    part.each("config/key/", "key/", ItemKind::EngineKey, async |entry, target| {
        convert_key(part, &entry, target).await
    })
    .await?;

    let moved = convert_issuers(part).await?;
    convert_chains(part, &moved).await?;

    part.each("config/keys", "config/keys", ItemKind::Setting, async |entry, target| {
        default_key(part, entry, target).await
    })
    .await?;
    part.each("config/issuers", "config/issuers", ItemKind::Setting, async |entry, target| {
        default_issuer(part, &moved, entry, target).await
    })
    .await?;

    convert_bundle(part).await?;

    let issuers = moved.into_iter();
    Ok(issuers.filter_map(|it| Some(RevokedIssuer { id: it.id, time: it.revoked? })).collect())
}

async fn convert_issuers(part: &Part<'_>) -> Result<Vec<MovedIssuer>> {
    part.covered(&[ISSUERS]);
    let mut moved = Vec::new();
    for id in part.names(ISSUERS) {
        let id = id?;
        let convert = async |target: &Target<'_>| convert_issuer(part, &id, target).await;
        moved.extend(part.item(&format!("issuer/{id}"), ItemKind::PkiIssuer, convert).await?);
    }
    Ok(moved)
}

/// Converts the chains of those issuers that have parents or a `manual_chain`.
async fn convert_chains(part: &Part<'_>, issuers: &[MovedIssuer]) -> Result {
    for issuer in issuers.iter().filter(|it| it.chain.len() > 1 || !it.manual_chain.is_empty()) {
        let convert = async |target: &Target<'_>| convert_chain(part, issuer, target).await;
        part.item(&format!("issuer/{}/chain", issuer.id), ItemKind::Chain, convert).await?;
    }
    Ok(())
}

/// Converts the single CA of Vault 1.10 and earlier, unless it has become an issuer in the source.
async fn convert_bundle(part: &Part<'_>) -> Result {
    part.covered(&[MIGRATION_LOG, "config/ca_bundle.bak", "ca"]);
    match is_bundle_migrated(part) {
        Ok(true) => {
            part.covered(&[BUNDLE]);
            Ok(())
        }
        Ok(false) | Err(Error::Item(_)) => {
            part.each(BUNDLE, "config/ca", ItemKind::PkiIssuer, bundle).await
        }
        Err(fatal) => Err(fatal),
    }
}

async fn convert_key(part: &Part<'_>, entry: &Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    if record.take::<String>("private_key_type")? == "ManagedPrivateKey" {
        return Err(Error::item("it is a managed key, which Strongroom cannot use; replace it"));
    }

    let name: String = record.take("name")?;
    let pem: Sensitive = record.take("private_key")?;
    record.ignore(&["id"]);
    record.finish()?;
    Ok(import::add_key(target.view, &entry.name, &name, pem.expose(), part.run.now).await?)
}

/// Converts an issuer: stores its certificate, and then writes its settings through the endpoint.
async fn convert_issuer(part: &Part<'_>, id: &str, target: &Target<'_>) -> Result<MovedIssuer> {
    let record = part.record(&format!("{ISSUERS}{id}"))?;
    let mut record = record.ok_or_else(|| Error::item("it is missing"))?;
    let version = record.take_version("version", 1)?;
    let time = take_revocation_time(&mut record)?.unwrap_or(part.run.now);
    let revoked = if record.take("revoked")? { Some(time) } else { None };
    let pem: String = record.take("certificate")?;
    import::add_issuer(target.view, id, &pem, revoked, part.run.now).await?;

    let path = format!("issuer/{id}");
    // Reading the new issuer shows whether it has found its key, and which usages it can have.
    let added = target.read(&path).await?;
    if !record.take::<String>("key_id")?.is_empty() && text(&added, "key_id").is_empty() {
        part.note("An issuer whose key has not moved cannot sign certificates or CRLs.");
    }

    let usage = usage(record.take("usage")?, version, text(&added, "usage"))?;
    let behavior = not_after_behavior(record.take("not_after_behavior")?)?;
    let algorithm = signature_algorithm(record.take("revocation_signature_algorithm")?)?;
    let manual_chain = record.take("manual_chain")?;
    let chain = record.take("ca_chain")?;

    let mut urls = record.take_record("aia_uris")?;
    urls.keep(&URL_LISTS).rename("enable_templating", "enable_aia_url_templating");
    record.rename("name", "issuer_name").set("usage", usage);
    record.set("leaf_not_after_behavior", behavior);
    record.set("revocation_signature_algorithm", algorithm);
    record.ignore(&["id", "serial_number", "last_modified"]);

    let mut settings = record.finish()?;
    settings.extend(urls.finish()?);
    target.write(&path, settings.clone()).await?;
    Ok(MovedIssuer { id: id.to_owned(), settings, manual_chain, chain, revoked })
}

/// Returns the names of the usages. `possible` has those that suit the certificate and its status.
fn usage(mut bits: u64, version: u64, possible: &str) -> Result<Vec<&'static str>> {
    // The lowest bit has no name here. Each issuer gets the usage `read-only` below.
    if bits > (ISSUING | CRL_SIGNING | OCSP_SIGNING | 1) {
        return Err(Error::item("it has an unknown usage; remove that usage in the source"));
    }
    // The first format had one bit for CRLs and OCSP.
    if version == 0 && bits & CRL_SIGNING != 0 {
        bits |= OCSP_SIGNING;
    }

    let all = [
        (ISSUING, "issuing-certificates"),
        (CRL_SIGNING, "crl-signing"),
        (OCSP_SIGNING, "ocsp-signing"),
    ];
    let set = all.into_iter().filter(|(bit, name)| bits & bit != 0 && possible.contains(name));
    Ok(set.map(|(_, name)| name).chain(["read-only"]).collect())
}

fn not_after_behavior(number: usize) -> Result<&'static str> {
    let name = ["err", "truncate", "permit", "always_enforce_err"].get(number).copied();
    name.ok_or_else(|| {
        Error::item("its leaf_not_after_behavior is unknown; change it in the source")
    })
}

/// Returns the name of a value of Go's `x509.SignatureAlgorithm`.
fn signature_algorithm(number: u64) -> Result<&'static str> {
    Ok(match number {
        0 => "",
        4 => "SHA256WithRSA",
        5 => "SHA384WithRSA",
        6 => "SHA512WithRSA",
        10 => "ECDSAWithSHA256",
        11 => "ECDSAWithSHA384",
        12 => "ECDSAWithSHA512",
        13 => "SHA256WithRSAPSS",
        14 => "SHA384WithRSAPSS",
        15 => "SHA512WithRSAPSS",
        16 => "Ed25519",
        _ => {
            return Err(Error::item(
                "its revocation_signature_algorithm is not supported; change it in the source",
            ));
        }
    })
}

/// Gives an issuer the chain that it has in the source. Adds a note if that is not possible.
async fn convert_chain(part: &Part<'_>, issuer: &MovedIssuer, target: &Target<'_>) -> Result {
    let MovedIssuer { id, chain, .. } = issuer;
    if !issuer.manual_chain.is_empty() {
        let mut settings = issuer.settings.clone();
        settings.insert("manual_chain".to_owned(), issuer.manual_chain.clone().into());
        target.write(&format!("issuer/{id}"), settings).await?;
    }

    let new = import::follow_chain(target.view, id, chain, part.run.now).await?;
    if !new.iter().map(|it| it.trim()).eq(chain.iter().map(|it| it.trim())) {
        part.note(&format!(
            "The chain of the issuer {id} has another order or other certificates now. Set its \
             manual_chain if clients depend on the old one."
        ));
    }
    Ok(())
}

async fn default_key(part: &Part<'_>, entry: Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    let id: String = record.take("default")?;
    record.set("default", id.as_str());
    let parameters = record.finish()?;
    if id.is_empty() {
        return Ok(());
    }

    if target.read(&format!("key/{id}")).await.is_err() {
        part.note("The default key has not moved. Select another one in config/keys.");
        return Ok(());
    }
    target.write("config/keys", parameters).await.map(drop)
}

async fn default_issuer(
    part: &Part<'_>,
    issuers: &[MovedIssuer],
    entry: Entry,
    target: &Target<'_>,
) -> Result {
    let mut record = entry.record()?;
    let mut id: String = record.take("default")?;
    let follows_latest = record.take("default_follows_latest_issuer")?;
    record.finish()?;

    if !id.is_empty() && issuers.iter().all(|it| it.id != id) {
        part.note("The default issuer has not moved. Select another one in config/issuers.");
        id.clear();
    }
    Ok(import::set_default_issuer(target.view, &id, follows_latest, part.run.now).await?)
}

/// Reports whether the source has already converted the single CA of Vault 1.10 and earlier to an
/// issuer. The source keeps the old entry, even after that issuer is deleted.
fn is_bundle_migrated(part: &Part<'_>) -> Result<bool> {
    let log = part.record(MIGRATION_LOG)?;
    let Some(mut bundle) = part.record(BUNDLE)? else { return Ok(false) };
    let Some(mut log) = log else { return Ok(false) };

    let certificate: String = bundle.take("certificate")?;
    let chain: Vec<String> = bundle.take("ca_chain")?;
    let hash = hex::encode(crypto::hash::sha256((certificate + &chain.concat()).as_bytes()));
    Ok(log.take::<u64>("migrationVersion")? > 0 && log.take::<String>("hash")? == hash)
}

/// Converts the single CA of Vault 1.10 and earlier. It becomes the default issuer.
async fn bundle(entry: Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    let key: Sensitive = record.take("private_key")?;
    let mut certificates = vec![record.take::<String>("certificate")?, record.take("issuing_ca")?];
    certificates.extend(record.take::<Vec<String>>("ca_chain")?);
    let pem = Zeroizing::new([key.expose(), &certificates.join("\n")].join("\n"));
    record.ignore(&["private_key_type", "serial_number"]).set("pem_bundle", pem.as_str());

    let mut imported = Record::new(target.write("issuers/import/bundle", record.finish()?).await?);
    let mapping: Data = imported.take("mapping")?;
    // The mapping has the key of each new issuer. Only the mount's own CA has a key.
    if let Some((id, key_id)) = mapping.into_iter().find(|(_, key_id)| key_id != "") {
        for (path, id) in [("config/issuers", Value::from(id)), ("config/keys", key_id)] {
            target.write(path, Data::from_iter([("default".to_owned(), id)])).await?;
        }
    }
    Ok(())
}
