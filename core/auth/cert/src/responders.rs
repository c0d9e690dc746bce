//! Asks OCSP servers whether a client certificate is revoked, and caches their answers.

use std::{collections::HashMap, sync::OnceLock, time::Duration};

use bytes::Bytes;
use futures_util::future::join_all;
use jiff::Timestamp;
use parking_lot::Mutex;
use sdk::{
    Context, Result,
    http::{Client, Limits, Request, Settings, header},
};
use x509::{
    Certificate,
    ocsp::{Answer, Query, Status},
};

use crate::trusted::TrustedRole;

const RESPONSE_BYTES_MAX: usize = 64 << 10;
/// Time for all servers together, with their retries.
const TIME_MAX: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A current answer that is `Good` or `Revoked`, or the reason why there is none.
type Outcome = Result<Answer, String>;

/// The connections of a mount to OCSP servers, and their recent answers.
#[derive(Default)]
pub(crate) struct Responders {
    client: OnceLock<Client>,
    /// Answers with their expiry times, by the hash of the OCSP request and the role's settings.
    answers: Mutex<HashMap<[u8; 32], (Answer, Timestamp)>>,
}

/// The check of one certificate.
pub(crate) struct Check<'a> {
    pub(crate) role: &'a TrustedRole,
    /// The verified path, which starts with the client's certificate.
    pub(crate) path: &'a [&'a Certificate],
    /// Maximum number of answers in the cache.
    pub(crate) cache_entries: usize,
    pub(crate) now: Timestamp,
}

impl Responders {
    /// Returns the reason why OCSP refuses a client, or `None` if it admits the client.
    pub(crate) async fn objection<C: Sync>(
        &self,
        cx: &Context<'_, C>,
        check: Check<'_>,
    ) -> Result<Option<String>> {
        let settings = &check.role.stored.settings.ocsp;
        if !settings.ocsp_enabled {
            return Ok(None);
        }
        let Some(own) = check.path.first() else { return Ok(None) };

        // The path has no issuer if the role trusts the client's certificate directly.
        let issuer = check.path.get(1).copied().or_else(|| check.role.issuer_of(own));
        let outcome = match issuer.and_then(|issuer| Query::new(own, issuer)) {
            Some(query) => self.status(cx, &check, &query, own).await?,
            None => Err("the role does not have the issuer of the certificate".to_owned()),
        };

        Ok(match outcome {
            Ok(answer) if answer.status == Status::Good => None,
            Ok(_) => Some("an OCSP server reports the certificate as revoked".to_owned()),
            Err(why) if settings.ocsp_fail_open => {
                tracing::warn!("ocsp_fail_open admits a certificate without an OCSP status: {why}");
                None
            }
            Err(why) => Some(format!("the OCSP status of the certificate is not known: {why}")),
        })
    }

    /// Returns the cached answer for a certificate, or else asks the servers and caches their
    /// answer.
    async fn status<C: Sync>(
        &self,
        cx: &Context<'_, C>,
        check: &Check<'_>,
        query: &Query<'_>,
        own: &Certificate,
    ) -> Result<Outcome> {
        let settings = &check.role.stored.settings.ocsp;
        let key = [query.request().as_slice(), &sdk::encode("ocsp", settings)?].concat();
        let key = crypto::hash::sha256(&key);
        let cached = self.answers.lock().get(&key).copied();
        if let Some((answer, _)) = cached.filter(|(_, end)| check.now < *end) {
            return Ok(Ok(answer));
        }

        let urls = settings.servers(own);
        let client = self.client()?;
        let asking = async { Ok(ask_all(&client, &urls, query, check).await) };
        // `once_at` keeps the outcome for a rerun of the handler.
        let outcome = Outcome::clone(&*cx.once_at(&urls.join(" "), key, asking).await?);

        if let Ok(answer) = outcome
            && let Some(end) = settings.expiry_of(&answer)
        {
            let mut answers = self.answers.lock();
            let surplus = (answers.len() + 1).saturating_sub(check.cache_entries);
            // The order of a hash map is random, so this evicts random answers.
            answers.extract_if(|_, _| true).take(surplus).for_each(drop);
            answers.insert(key, (answer, end));
        }
        Ok(outcome)
    }

    fn client(&self) -> Result<Client> {
        if let Some(client) = self.client.get() {
            return Ok(client.clone());
        }
        let limits = Limits { response_bytes_max: RESPONSE_BYTES_MAX, ..Limits::default() };
        let client = Client::new(&Settings { limits, ..Settings::default() })?;
        Ok(self.client.get_or_init(|| client).clone())
    }
}

/// Asks all servers at once with `ocsp_query_all_servers`, or else in turn until one answers.
async fn ask_all(
    client: &Client,
    urls: &[String],
    query: &Query<'_>,
    check: &Check<'_>,
) -> Outcome {
    let mut outcomes = Vec::new();
    if check.role.stored.settings.ocsp.ocsp_query_all_servers {
        let asking: Vec<_> =
            urls.iter().map(|url| ask(client, url, query, check, TIME_MAX)).collect();
        outcomes = join_all(asking).await;
    } else {
        for url in urls {
            let share = TIME_MAX / u32::try_from(urls.len()).unwrap_or(1);
            outcomes.push(ask(client, url, query, check, share).await);
            if outcomes.iter().any(Result::is_ok) {
                break;
            }
        }
    }

    // The ranks are `Some(true)` for revoked, `Some(false)` for good, and `None` for a failure. The
    // highest one wins.
    let rank = |outcome: &Outcome| outcome.as_ref().ok().map(|it| it.status != Status::Good);
    let none = "the certificate names no OCSP server; set ocsp_servers_override";
    outcomes.into_iter().max_by_key(rank).unwrap_or_else(|| Err(none.to_owned()))
}

/// Asks one server, with retries, for at most `time`. Verifies the answer's signature and age.
async fn ask(
    client: &Client,
    url: &str,
    query: &Query<'_>,
    check: &Check<'_>,
    time: Duration,
) -> Outcome {
    let settings = &check.role.stored.settings.ocsp;
    let sending = async {
        let mut retries = 0;
        loop {
            match post(client, url, query.request()).await {
                Err(_) if retries < settings.ocsp_max_retries => retries += 1,
                result => return result,
            }
            tokio::time::sleep(RETRY_PAUSE * retries).await;
        }
    };
    let response = tokio::time::timeout(time, sending).await;
    let response = response.map_err(|_| format!("the server did not answer within {time:?}"))??;

    let answer = query.verify(&response, &check.role.ocsp_signers, check.now.as_second());
    let answer = answer.map_err(|why| format!("the server {why}"))?;
    match answer.status {
        // A revocation is final, so its age does not matter.
        Status::Revoked(_) => Ok(answer),
        Status::Unknown => Err("the server does not know the certificate".to_owned()),
        Status::Good if settings.expiry_of(&answer).is_some_and(|end| end < check.now) => {
            Err("the server sent an outdated response".to_owned())
        }
        Status::Good => Ok(answer),
    }
}

async fn post(client: &Client, url: &str, body: Vec<u8>) -> Result<Bytes, String> {
    let request = Request::post(url).header(header::CONTENT_TYPE, "application/ocsp-request");
    let request = request.body(body).map_err(|_| "the URL of the server is invalid".to_owned())?;
    let response = client.send(request).await.map_err(|error| error.to_string())?;
    match response.status() {
        status if status.is_success() => Ok(response.into_body()),
        status => Err(format!("the server answered with {status}")),
    }
}
