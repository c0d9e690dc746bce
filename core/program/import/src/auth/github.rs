//! Converts the auth method `github`.

use async_trait::async_trait;
use logical::Data;

use super::{text, token_params};
use crate::{
    Error, Result,
    converter::{Converter, OldLogin},
    part::{Entry, Part},
    record::Record,
    report::ItemKind,
    target::Target,
};

pub(crate) struct GitHub;

#[async_trait(?Send)]
impl Converter for GitHub {
    async fn convert(&self, part: &Part<'_>) -> Result {
        part.write_each("config", "config", ItemKind::Setting, &config).await?;
        for (at, kind) in
            [("map/teams/", ItemKind::GitHubTeam), ("map/users/", ItemKind::GitHubUser)]
        {
            let convert = async |entry, target: &Target<'_>| mapping(at, entry, target).await;
            part.each(&format!("struct/{at}"), at, kind, convert).await?;
        }
        Ok(())
    }

    fn login(&self, _: &Part<'_>, login: &OldLogin) -> Result<Data> {
        let username = text(&login.metadata, "username");
        let token = text(&login.internal, "token");
        Ok(auth_github::import::session(username, token)?)
    }
}

fn config(record: &mut Record) -> Result {
    // Without the ID, the write would call GitHub.
    let id: u64 = record.take("organization_id")?;
    if id == 0 {
        return Err(Error::item("it has no organization_id; set it in the source"));
    }

    token_params::convert(record, &["max_ttl", "ttl"])?;
    record.set("organization_id", id).keep(&["organization", "base_url"]);
    Ok(())
}

/// Converts the policies of a team or user. `at` is the API path of the map.
async fn mapping(at: &str, entry: Entry, target: &Target<'_>) -> Result {
    if entry.name.chars().any(char::is_uppercase) {
        return Err(Error::item("the source does not use a stored name with upper-case letters"));
    }

    // The source stores all parameters of a write, but only `value` has an effect.
    let fields = entry.record()?.into_fields();
    // The storage key is in lower case. The field `key` has the spelling that the client has used.
    let written = text(&fields, "key");
    let name = if written.eq_ignore_ascii_case(&entry.name) { written } else { &entry.name };
    let parameters = Data::from_iter([("value".to_owned(), text(&fields, "value").into())]);
    target.write(&format!("{at}{name}"), parameters).await.map(drop)
}
