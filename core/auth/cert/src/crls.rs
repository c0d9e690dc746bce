//! The endpoints for revocation lists, and the regular download of lists that have a URL.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use logical::PeekView;
use sdk::{
    BackgroundCall, Context, Error, JsonSchema, Keys, Nothing, Paging, Reply, Result, View,
    add_task,
    http::{Client, Limits, Settings},
};
use serde::{Deserialize, Serialize};
use x509::{Certificate, Crl, Name, Signed};

use crate::{
    CertMethod,
    certificates::{decimal, lookup_key, plain_lookup_key},
    ocsp_settings::check_url,
    revoked::{self, CATALOG, Description, Prepared, Source},
    role::{self, Named, ROLES},
    trusted::{TrustedRole, untrusted_issuer_key},
};

const DOWNLOAD_BYTES_MAX: usize = 16 << 20;
const REDIRECTS_MAX: usize = 3;
pub(crate) const NAME_BYTES_MAX: usize = 128;

/// Longest time between two downloads. An authority may revoke long before `nextUpdate`.
const REFRESH_TIME_MAX: SignedDuration = SignedDuration::from_hours(1);
/// Time until the next download after a failure, or while the list is expired.
const RETRY_TIME: SignedDuration = SignedDuration::from_mins(5);
/// Maximum number of downloads that start in one minute.
const REFRESHES_MAX: usize = 16;

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Write {
    #[serde(flatten)]
    name: Named,
    /// The CRL in PEM format.
    #[serde(default)]
    crl: String,
    /// URL to fetch the CRL from, immediately and then periodically.
    #[serde(default)]
    url: String,
}

#[derive(JsonSchema, Serialize)]
pub(crate) struct Shown {
    /// Distribution point of a fetched CRL.
    cdp: Option<ShownSource>,
    /// The revoked serial numbers in decimal.
    serials: BTreeMap<String, Nothing>,
}

#[derive(JsonSchema, Serialize)]
struct ShownSource {
    url: String,
    /// The CRL's next update time.
    valid_until: Option<String>,
}

pub(crate) async fn list(_: &CertMethod, cx: Context<'_>, paging: Paging) -> Result<Reply<Keys>> {
    let names = CATALOG.get_or_default(cx.view).await?.lists.into_keys();
    let limit = if paging.limit() == 0 { usize::MAX } else { paging.limit() };
    Ok(Reply::keys(names.filter(|name| *name > paging.after).take(limit).collect()))
}

pub(crate) async fn read(_: &CertMethod, cx: Context<'_>, name: Named) -> Result<Reply<Shown>> {
    let name = name.key()?;
    let list = revoked::describe(cx.view, &name).await?.ok_or_else(|| unknown(&name))?;
    let serials = revoked::serials(cx.view, &name, &list).await?;
    let valid_until = list.next_update.map(|time| time.to_string());
    Reply::new(&Shown {
        cdp: list.source.map(|source| ShownSource { url: source.url, valid_until }),
        serials: serials.iter().map(|serial| (decimal(serial), Nothing {})).collect(),
    })
}

pub(crate) async fn delete(_: &CertMethod, cx: Context<'_>, name: Named) -> Result<Reply> {
    let name = name.key()?;
    if revoked::delete(cx.view, &name).await? { Ok(Reply::none()) } else { Err(unknown(&name)) }
}

fn unknown(name: &str) -> Error {
    Error::invalid(format!("no such CRL {name}"))
}

pub(crate) async fn write(_: &CertMethod, cx: Context<'_>, input: Write) -> Result<Reply> {
    let name = input.name.key()?;
    let url = input.url.trim().to_owned();
    sdk::check_size("a name", name.len(), NAME_BYTES_MAX, "bytes")?;

    let file = match (input.crl.is_empty(), url.is_empty()) {
        (false, true) => Bytes::from(input.crl),
        (true, false) => {
            check_url("url", &url)?;
            // `once_at` keeps the download for a rerun of this handler.
            Bytes::clone(&*cx.once_at(&url, url.clone(), download(&url)).await?)
        }
        _ => return Err(Error::invalid("one of 'crl' or 'url' must be provided")),
    };

    // A large list takes long to parse, so `compute` does that on another thread.
    let parsed = cx.compute(file, ParsedFile::new).await?;
    let mut source = None;
    if !url.is_empty() {
        parsed.check_signature(cx.view).await?;
        source = Some(Source { url, due: next_download(&parsed.list.description, cx.now) });
    }
    parsed.list.store(cx.view, &name, source).await?;
    Ok(Reply::none())
}

/// Adds a task for each list whose next download is due.
pub(crate) async fn plan_refreshes(call: BackgroundCall<'_>) -> Result<()> {
    let lists = CATALOG.get_or_default(&PeekView(call.view)).await?.lists;
    let mut sources: Vec<_> =
        lists.into_iter().filter_map(|(name, list)| Some((list.source?.due, name))).collect();
    sources.sort();

    for (_, name) in sources.iter().filter(|(due, _)| *due <= call.now).take(REFRESHES_MAX) {
        add_task(call.view, &format!("crl-{name}"), name)?;
    }
    Ok(())
}

/// Downloads a list again. After a failure the old list stays in force. The task does not fail, so
/// that an unreachable URL cannot delay the removal of the mount.
pub(crate) async fn refresh(_: &CertMethod, call: BackgroundCall<'_>, name: String) -> Result<()> {
    let Some(before) = revoked::describe(&PeekView(call.view), &name).await? else { return Ok(()) };
    let Some(Source { url, .. }) = before.source.clone().filter(|it| it.due <= call.now) else {
        return Ok(());
    };

    let fetched = download_replacement(call.view, &url, &before, call.now).await;
    // The commit checks the catalog only from this read on. So the refresh of another list during
    // the download causes no conflict.
    let mut catalog = CATALOG.get_or_default(call.view).await?;
    // The download is dropped if the list was changed or deleted in the meantime.
    let Some(list) = catalog.lists.get_mut(&name).filter(|it| **it == before) else {
        return Ok(());
    };

    match fetched {
        Ok(new) => {
            let due = next_download(&new.description, call.now);
            new.store(call.view, &name, Some(Source { url, due })).await
        }
        Err(error) => {
            tracing::warn!(
                "cannot refresh the CRL {name} of the mount {}: {error}; keeping the previous list",
                call.mount.path
            );
            list.source = Some(Source { url, due: later(call.now, RETRY_TIME) });
            CATALOG.put(call.view, &catalog)
        }
    }
}

/// Downloads the replacement of the list `before`. Fails if it is older or has another issuer.
async fn download_replacement(
    view: &dyn View,
    url: &str,
    before: &Description,
    now: Timestamp,
) -> Result<Prepared> {
    let file = download(url).await?;
    let parsing = tokio::task::spawn_blocking(move || ParsedFile::new(&file));
    let parsed = parsing.await.map_err(Error::internal)??;
    parsed.check_signature(view).await?;

    let new = &parsed.list.description;
    // A list with a date in the future must not block all later ones.
    let is_older = new.this_update < before.this_update && before.this_update <= now;
    if !before.applies_to(&new.issuer) || is_older {
        return Err(Error::invalid(
            "the downloaded CRL is older or has another issuer; to accept it, write its url again",
        ));
    }
    Ok(parsed.list)
}

/// Returns the time of the next download of a list.
fn next_download(list: &Description, now: Timestamp) -> Timestamp {
    let latest = later(now, REFRESH_TIME_MAX);
    match list.next_update {
        Some(time) if time <= now => later(now, RETRY_TIME),
        Some(time) => time.min(latest),
        None => latest,
    }
}

fn later(now: Timestamp, time: SignedDuration) -> Timestamp {
    now.checked_add(time).unwrap_or(now)
}

async fn download(url: &str) -> Result<Bytes> {
    let limits = Limits {
        response_bytes_max: DOWNLOAD_BYTES_MAX,
        redirects_max: REDIRECTS_MAX,
        ..Limits::default()
    };
    let response = Client::new(&Settings { limits, ..Settings::default() })?.get(url).await?;
    match response.status() {
        status if status.is_success() => Ok(response.into_body()),
        status => {
            Err(Error::invalid(format!("the url of the CRL answers with {status}; check it")))
        }
    }
}

/// A file with a CRL.
struct ParsedFile {
    der: Vec<u8>,
    issuer: Name,
    list: Prepared,
}

impl ParsedFile {
    /// Parses a CRL in DER or PEM.
    fn new(file: &Bytes) -> Result<Self> {
        let invalid = |why: &str| Error::invalid(format!("failed to parse CRL: {why}"));
        let mut found = match Crl::parse(file) {
            Some(crl) => {
                let list = Prepared::new(&crl)?;
                return Ok(Self { list, issuer: crl.issuer, der: file.to_vec() });
            }
            None => tls::pem_contents(file, "X509 CRL").map_err(|why| invalid(&why.to_string()))?,
        };

        let (Some(der), None) = (found.pop(), found.pop()) else {
            return Err(invalid("give one block that starts with -----BEGIN X509 CRL-----"));
        };
        let crl = Crl::parse(&der).ok_or_else(|| invalid("it is damaged; get it again"))?;
        Ok(Self { list: Prepared::new(&crl)?, issuer: crl.issuer.clone(), der })
    }

    /// Verifies the signature if a role has an authority with the issuer's name, and succeeds
    /// otherwise. Downloads usually have no TLS, so an attacker on the network could remove
    /// entries.
    async fn check_signature(&self, view: &dyn View) -> Result<()> {
        let issuer = plain_lookup_key(&self.issuer);
        let mut names = BTreeSet::new();
        for key in BTreeSet::from([&lookup_key(&self.issuer), &issuer]) {
            names.extend(role::indexed(view, key).await?);
            names.extend(role::indexed(view, &untrusted_issuer_key(key)).await?);
        }

        let mut authorities = BTreeMap::<String, Certificate>::new();
        for name in names {
            let Some(role) = ROLES.get_parsed::<TrustedRole>(&PeekView(view), &name).await? else {
                continue;
            };
            let named = role.issuers().filter(|it| plain_lookup_key(&it.subject) == issuer);
            authorities.extend(named.map(|it| (it.fingerprint(), it.clone())));
        }

        let is_trusted =
            |list: Signed<'_>| authorities.values().any(|it| list.is_by(&it.public_key));
        if authorities.is_empty() || Signed::parse(&self.der).is_some_and(is_trusted) {
            return Ok(());
        }
        Err(Error::invalid(
            "the CRL at url is not signed by the trusted authority with its name; check url, or \
             add the authority to a role",
        ))
    }
}
