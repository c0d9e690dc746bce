//! Listings. Consul has no pages, so each call receives all names of the folder.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use plugin_api::{Error, ErrorKind, Op, Page, Result};
use reqwest::{Method, Url};
use serde::Deserialize;
use tokio::task::spawn_blocking;

use crate::agent::{Agent, Response};

/// Characters of a key that a URL must encode.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.');
/// Maximum size of a response that is parsed on the thread of the caller.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// A key in the response. It is copied only if it contains an escape.
#[derive(Deserialize)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

/// Returns a page of the children of `folder`, which is a prefix of keys in Consul, without those
/// in `hidden`.
pub(crate) async fn list(
    agent: &Agent,
    op: Op,
    folder: String,
    hidden: Vec<&'static str>,
    after: &str,
    limit: usize,
) -> Result<Page> {
    let body = fetch(agent, op, &folder).await?;

    let is_small = body.len() <= INLINE_BYTES_MAX;
    let after = after.to_owned();
    let parse = move || parse_page(&body, &folder, &hidden, &after, limit);
    let page = if is_small { parse() } else { spawn_blocking(parse).await.ok().flatten() };
    page.ok_or_else(malformed_list_error)
}

/// Returns all names in `folder`. A key that is equal to the folder has the empty name.
pub(crate) async fn all_names(agent: &Agent, op: Op, folder: &str) -> Result<Vec<String>> {
    let body = fetch(agent, op, folder).await?;
    let keys: Vec<Key<'_>> = serde_json::from_slice(&body).map_err(|_| malformed_list_error())?;

    let rests = keys.iter().filter_map(|Key(key)| key.strip_prefix(folder));
    let mut names: Vec<&str> =
        rests.map(|rest| rest.split_inclusive('/').next().unwrap_or_default()).collect();
    names.sort_unstable();
    names.dedup();
    Ok(names.into_iter().map(str::to_owned).collect())
}

/// Returns a JSON list of keys that includes the children of `folder`.
async fn fetch(agent: &Agent, op: Op, folder: &str) -> Result<Vec<u8>> {
    let mut response = request_keys(agent, op, folder, "/").await?;

    // Consul refuses characters such as a tab in a URL. The second request therefore lists all keys
    // that begin with the part before the first unusual character. The callers filter out the keys
    // of other folders.
    let is_unusual = |c: char| !c.is_ascii_alphanumeric() && !"/-_.".contains(c);
    if response.status == 400
        && let Some((start, _)) = folder.split_once(is_unusual)
    {
        response = request_keys(agent, op, start.trim_end_matches('.'), "").await?;
    }

    match response.status {
        _ if response.is_filtered => Err(agent.permission_error()),
        404 if response.has_consul_header && response.body.is_empty() => Ok(b"[]".to_vec()),
        200 if response.has_consul_header => Ok(response.body),
        _ => Err(agent.response_error(&response)),
    }
}

fn malformed_list_error() -> Error {
    Error::new(ErrorKind::Corrupt, "Consul's response is no list of keys; check the address")
}

/// Returns the URL of a key or prefix in Consul.
pub(crate) fn key_url(agent: &Agent, key: &str) -> Url {
    agent.url(&format!("kv/{}", utf8_percent_encode(key, ENCODED)))
}

/// Requests the keys with a prefix. Consul cuts each key after the next `separator`, and returns
/// whole keys if the separator is empty.
async fn request_keys(agent: &Agent, op: Op, prefix: &str, separator: &str) -> Result<Response> {
    let mut url = key_url(agent, prefix);
    url.query_pairs_mut().append_key_only("keys").append_pair("separator", separator);
    agent.send(op, Method::GET, url, Vec::new()).await
}

/// Builds a page from Consul's JSON list of keys. Returns `None` if the body is no such list.
fn parse_page(
    body: &[u8],
    folder: &str,
    hidden: &[&str],
    after: &str,
    limit: usize,
) -> Option<Page> {
    let keys: Vec<Key<'_>> = serde_json::from_slice(body).ok()?;

    // Consul's web interface stores a folder as a key. Its name here is empty, so `next` drops it.
    // The folder `/` is hidden, because it has the locks of older releases.
    let mut names: Vec<&str> = keys
        .iter()
        .filter_map(|Key(key)| key.strip_prefix(folder)?.split_inclusive('/').next())
        .filter(|name| *name != "/" && *name > after && !hidden.contains(name))
        .collect();
    names.sort_unstable();
    names.dedup();

    let more = limit > 0 && names.len() > limit;
    if more {
        names.truncate(limit);
    }
    Some(Page { keys: names.into_iter().map(str::to_owned).collect(), more })
}
