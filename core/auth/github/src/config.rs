//! The settings at `config`.

use sdk::{
    Changes, Context, Error, Item, JsonSchema, Nothing, Reply, Result, TokenParams, WithOldNames,
    http::Request,
};
use serde::{Deserialize, Serialize};

use crate::{GitHub, api::Api};

pub(crate) const CONFIG: Item<Config> = Item::new("config");

/// Maximum length of the name of an organization. GitHub allows 39 characters.
const NAME_BYTES_MAX: usize = 255;
const URL_BYTES_MAX: usize = 2048;

pub(crate) type Config = WithOldNames<Settings>;

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Settings {
    /// Name of the organization whose members may log in.
    pub(crate) organization: String,
    /// Organization ID, which is verified at login. Fetched from GitHub if omitted.
    pub(crate) organization_id: u64,
    /// GitHub Enterprise API URL, such as `https://github.example.com/api/v3/`.
    pub(crate) base_url: String,
    #[serde(flatten)]
    pub(crate) token: TokenParams,
}

impl Settings {
    /// Trims and checks the settings, and ends `base_url` with a slash.
    fn validate(&mut self) -> Result<()> {
        self.organization = self.organization.trim().to_owned();
        if self.organization.is_empty() {
            return Err(Error::invalid("organization is a required parameter"));
        }

        let is_allowed = |it: char| it.is_ascii_alphanumeric() || matches!(it, '-' | '_');
        if self.organization.len() > NAME_BYTES_MAX || !self.organization.chars().all(is_allowed) {
            return Err(Error::invalid(
                "organization must be the name in its URL, such as example-corp",
            ));
        }

        let url = self.base_url.trim();
        if !url.is_empty() && !is_base_url(url) {
            return Err(Error::invalid(
                "base_url must be a URL such as https://github.example.com/api/v3/, without a user \
                 or a query",
            ));
        }
        let slash = if url.is_empty() || url.ends_with('/') { "" } else { "/" };
        self.base_url = format!("{url}{slash}");
        self.token.validate()
    }
}

fn is_base_url(url: &str) -> bool {
    url.len() <= URL_BYTES_MAX
        && !url.contains(['@', '?', '#'])
        && Request::get(url)
            .body(())
            .is_ok_and(|it| matches!(it.uri().scheme_str(), Some("http" | "https")))
}

pub(crate) async fn read(_: &GitHub, cx: Context<'_>, _: Nothing) -> Result<Reply<Config>> {
    Reply::found(CONFIG.get(cx.view).await?)
}

pub(crate) async fn write(
    _: &GitHub,
    cx: Context<'_>,
    changes: Changes<Settings>,
) -> Result<Reply> {
    // `old` has the token settings that a read also shows under their deprecated names.
    let Config { settings: before, mut old } = CONFIG.get_or_default(cx.view).await?;
    let has_id = changes.has("organization_id");
    let mut settings = changes.apply(Some(&before))?;
    settings.validate()?;

    // Logins check only the ID. After a change of the organization, the stored ID would still admit
    // the members of the previous one.
    let is_other_organization = !settings.organization.eq_ignore_ascii_case(&before.organization)
        || settings.base_url != before.base_url;
    if settings.organization_id == 0 || (is_other_organization && !has_id) {
        let Settings { base_url: url, organization: name, .. } = &settings;
        let lookup = async { Api::new(url)?.organization_id(name).await };
        // `once_at` keeps the result of the lookup for a rerun of this handler.
        let id = *cx.once_at(cx.path, (url.clone(), name.clone()), lookup).await?;
        settings.organization_id = id;
    }

    old.update(&settings.token, &cx.request.data);
    CONFIG.put(cx.view, &Config { settings, old })?;
    Ok(Reply::none())
}
