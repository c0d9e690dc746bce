//! The settings at `config/root` and `config/lease`.

use std::time::Duration;

use jiff::Timestamp;
use logical::duration;
use sdk::{
    Changes, Context, DurationText, Error, Item, JsonSchema, LeaseTerms, NoAwsAutomation, Nothing,
    Reply, Result, Routes, Seconds, Sensitive, View, WithUnset, WriteTarget, check_size,
};
use serde::{Deserialize, Serialize};

use crate::AwsEngine;

pub(crate) const CONFIG: Item<Config> = Item::new("config/root");
/// The unfinished rotation of the key in [`CONFIG`], which `root` carries out.
pub(crate) const ROTATION: Item<Rotation> = Item::new("config/rotation");
const LEASE: Item<Lifetimes> = Item::new("config/lease");

/// The template that gives the same names as Vault. IAM policies often allow only `user/vault-*`.
const DEFAULT_TEMPLATE: &str = r#"{{ if (eq .Type "STS") }}{{ printf "vault-%s-%s"  (unix_time) (random 20) | truncate 32 }}{{ else }}{{ printf "vault-%s-%s-%s" (printf "%s-%s" (.DisplayName) (.PolicyName) | truncate 42) (unix_time) (random 20) | truncate 64 }}{{ end }}"#;
/// Maximum length of a key, a URL or a region.
const TEXT_BYTES_MAX: usize = 2048;
/// Maximum number of fallback endpoints.
const FALLBACKS_MAX: usize = 16;
/// Maximum length of the name of an IAM user or of a session.
const USERNAME_BYTES_MAX: usize = 64;
/// Maximum length of the name of a federated user.
const FEDERATED_BYTES_MAX: usize = 32;

#[derive(Clone, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct Config {
    /// Access key ID for calls to IAM and STS. Defaults to the instance or pod role.
    pub(crate) access_key: String,
    /// Secret access key for `access_key`.
    pub(crate) secret_key: Sensitive,
    /// AWS region. The default is `AWS_REGION`, `AWS_DEFAULT_REGION` or `us-east-1`.
    pub(crate) region: String,
    /// Custom IAM endpoint URL.
    pub(crate) iam_endpoint: String,
    /// Custom STS endpoint URL.
    pub(crate) sts_endpoint: String,
    /// Region for STS requests. The default is `region`.
    pub(crate) sts_region: String,
    /// STS endpoints to try in order if the primary endpoint fails.
    pub(crate) sts_fallback_endpoints: Vec<String>,
    /// Region of each of the `sts_fallback_endpoints`.
    pub(crate) sts_fallback_regions: Vec<String>,
    /// Maximum retries after a transient error. -1 means 2, or 10 when throttled.
    pub(crate) max_retries: i64,
    /// Template for the names of users and sessions, with `.Type`, `.DisplayName` and `.PolicyName`.
    username_template: String,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            access_key: String::new(),
            secret_key: Sensitive::default(),
            region: String::new(),
            iam_endpoint: String::new(),
            sts_endpoint: String::new(),
            sts_region: String::new(),
            sts_fallback_endpoints: Vec::new(),
            sts_fallback_regions: Vec::new(),
            max_retries: -1,
            username_template: DEFAULT_TEMPLATE.to_owned(),
        }
    }
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Rotation {
    pub(crate) username: String,
    /// ID of the key that is replaced. It was the only key of the user when the rotation began.
    pub(crate) old_key: String,
}

/// The values from which the template makes a name.
#[derive(Clone, Copy)]
pub(crate) struct NameInputs<'a> {
    /// Whether the name is that of a federated user, and not of an IAM user or a session.
    pub(crate) is_federated: bool,
    pub(crate) display_name: &'a str,
    pub(crate) role: &'a str,
    pub(crate) now: Timestamp,
}

impl<'a> NameInputs<'a> {
    pub(crate) fn of(cx: &Context<'a>, role: &'a str) -> Self {
        let display_name = cx.caller.map_or("", |caller| caller.display_name.as_str());
        Self { is_federated: false, display_name, role, now: cx.now }
    }
}

impl Config {
    /// Returns a new name for a user or a session.
    pub(crate) fn new_name(&self, inputs: NameInputs<'_>) -> Result<String> {
        let kind = if inputs.is_federated { "STS" } else { "IAM" };
        let display_name = normalized(inputs.display_name);
        let role = inputs.role;
        let bytes_max = if inputs.is_federated { FEDERATED_BYTES_MAX } else { USERNAME_BYTES_MAX };

        let fields = &[(".Type", kind), (".DisplayName", &display_name), (".PolicyName", role)];
        let inputs = usernames::Inputs { fields, now: inputs.now };
        let name = usernames::generate(&self.username_template, inputs)
            .map_err(|why| Error::invalid(format!("invalid username_template: {why}")))?;

        if name.len() > bytes_max || !name.chars().all(is_name_character) {
            return Err(Error::invalid(format!(
                "username_template gives the name {name:?} for the type {kind}; AWS takes at most \
                 {bytes_max} letters, digits and characters of \"+=,.@_-\""
            )));
        }
        Ok(name)
    }

    fn validate(&mut self) -> Result<()> {
        self.access_key = self.access_key.trim().to_owned();
        self.secret_key = self.secret_key.expose().trim().to_owned().into();
        self.check_key()?;
        self.check_endpoints()?;

        if self.username_template.trim().is_empty() {
            DEFAULT_TEMPLATE.clone_into(&mut self.username_template);
        }
        // Generating one name with sample values checks the template.
        let now = Timestamp::UNIX_EPOCH;
        let inputs = NameInputs { is_federated: false, display_name: "a", role: "a", now };
        self.new_name(inputs).map(drop)
    }

    fn check_key(&self) -> Result<()> {
        if self.access_key.is_empty() != self.secret_key.expose().is_empty() {
            return Err(Error::invalid("set both access_key and secret_key, or neither"));
        }
        check_size("access_key", self.access_key.len(), TEXT_BYTES_MAX, "bytes")?;
        check_size("secret_key", self.secret_key.expose().len(), TEXT_BYTES_MAX, "bytes")?;
        if !self.access_key.bytes().all(|it| it.is_ascii_graphic()) {
            return Err(Error::invalid("access_key must be the ID of a key, without blanks"));
        }
        Ok(())
    }

    fn check_endpoints(&self) -> Result<()> {
        let urls = &self.sts_fallback_endpoints;
        let regions = &self.sts_fallback_regions;
        check_size("sts_fallback_endpoints", urls.len(), FALLBACKS_MAX, "items")?;
        if urls.len() != regions.len() {
            let text =
                "sts_fallback_regions must have one region for each of sts_fallback_endpoints";
            return Err(Error::invalid(text));
        }

        endpoint(&self.iam_endpoint, "iam_endpoint")?;
        endpoint(&self.sts_endpoint, "sts_endpoint")?;
        for url in urls {
            endpoint(url, "sts_fallback_endpoints")?;
        }

        for region in regions.iter().chain([&self.region, &self.sts_region]) {
            check_size("a region", region.len(), TEXT_BYTES_MAX, "bytes")?;
            cloud::aws::check_region(region).map_err(|error| Error::invalid(error.message))?;
        }
        Ok(())
    }
}

/// Replaces each character that AWS refuses in the name of a user or a session.
pub(crate) fn normalized(name: &str) -> String {
    let kept = name.chars().take(usernames::NAME_BYTES_MAX / 2);
    kept.map(|it| if is_name_character(it) { it } else { '_' }).collect()
}

/// Reports whether AWS allows a character in the name of a user or a session.
pub(crate) fn is_name_character(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "+=,.@_-".contains(letter)
}

/// Returns a configured URL without a slash at its end, or `None` if the field is empty.
pub(crate) fn endpoint(text: &str, field: &str) -> Result<Option<String>> {
    check_size(field, text.len(), TEXT_BYTES_MAX, "bytes")?;
    if text.is_empty() {
        return Ok(None);
    }

    let url = cloud::endpoint(text.trim(), field, &["http", "https"]);
    url.map(Some).map_err(|error| Error::invalid(error.message))
}

/// The stored form of [`LeaseSettings`].
#[derive(Default, Deserialize, Serialize)]
struct Lifetimes {
    ttl: Seconds,
    max_ttl: Seconds,
}

#[derive(Deserialize, JsonSchema, Serialize)]
struct LeaseSettings {
    /// Lease TTL for IAM users; 0 for the mount's default.
    lease: DurationText,
    /// Maximum TTL including renewals; 0 for the mount's maximum.
    lease_max: DurationText,
}

/// Returns the terms of the lease of an IAM user.
pub(crate) async fn lease_terms(view: &dyn View) -> Result<LeaseTerms> {
    let Lifetimes { ttl, max_ttl } = LEASE.get_or_default(view).await?;
    Ok(LeaseTerms {
        ttl: ttl.into(),
        max_ttl: max_ttl.into(),
        renewable: true,
        ..LeaseTerms::default()
    })
}

pub(crate) fn routes(routes: &mut Routes<AwsEngine>) {
    routes
        .at("config/root", "Configures access to AWS.")
        .exists(exists)
        .read(read)
        .write(write)
        .lacks_rotation()
        .lacks_federation()
        .lacks(&["role_arn"]);
    routes
        .at("config/lease", "Configures the leases of IAM users.")
        .read(read_lease)
        .write(write_lease);
}

/// Reports whether `config/root` is stored. A corrupt record counts as stored.
async fn exists(_: &AwsEngine, target: WriteTarget<'_>, _: Nothing) -> Result<bool> {
    Ok(Error::unless_damaged(CONFIG.get(target.view).await)?.is_none_or(|it| it.is_some()))
}

async fn read(
    _: &AwsEngine,
    cx: Context<'_>,
    _: Nothing,
) -> Result<Reply<WithUnset<Config, NoAwsAutomation>>> {
    Reply::found(CONFIG.get(cx.view).await?.map(WithUnset::new))
}

async fn write(_: &AwsEngine, cx: Context<'_>, changes: Changes<Config>) -> Result<Reply> {
    // A write must be able to replace a corrupt record.
    let before = Error::unless_damaged(CONFIG.get(cx.view).await)?.flatten();
    let mut config = changes.apply(before.as_ref())?;
    // An empty `access_key` removes the whole key.
    if config.access_key.is_empty() && !cx.request.data.contains_key("secret_key") {
        config.secret_key = Sensitive::default();
    }
    config.validate()?;

    // An unfinished rotation must not replace or delete the key that the operator has chosen.
    if before.is_none_or(|before| before.access_key != config.access_key) {
        ROTATION.delete(cx.view)?;
    }
    CONFIG.put(cx.view, &config)?;
    Ok(Reply::none())
}

async fn read_lease(_: &AwsEngine, cx: Context<'_>, _: Nothing) -> Result<Reply<LeaseSettings>> {
    let text = |seconds: Seconds| DurationText(duration::text(Duration::from(seconds)));
    let stored = LEASE.get(cx.view).await?;
    Reply::found(
        stored.map(|it| LeaseSettings { lease: text(it.ttl), lease_max: text(it.max_ttl) }),
    )
}

async fn write_lease(_: &AwsEngine, cx: Context<'_>, input: LeaseSettings) -> Result<Reply> {
    let ttl = parse_duration("lease", &input.lease)?;
    let max_ttl = parse_duration("lease_max", &input.lease_max)?;
    LEASE.put(cx.view, &Lifetimes { ttl, max_ttl })?;
    Ok(Reply::none())
}

/// Parses the required parameter `name`.
fn parse_duration(name: &str, DurationText(text): &DurationText) -> Result<Seconds> {
    if text.is_empty() {
        return Err(Error::invalid(format!("missing {name}")));
    }
    duration::parse(text)
        .map(Seconds::from)
        .map_err(|why| Error::invalid(format!("{name} must be a duration such as 1h: {why}")))
}
