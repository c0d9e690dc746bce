//! `sys/audit`, `sys/audit-hash` and `sys/config/auditing`: manage audit devices and the request
//! headers in audit entries.

use std::collections::BTreeMap;

use audit::DeviceOptions;
use sdk::{Context, Error, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, Writes};
use serde::{Deserialize, Serialize};

use crate::Services;

#[derive(Deserialize, JsonSchema)]
struct DevicePath {
    /// Path of the audit device.
    path: String,
}

#[derive(Deserialize, JsonSchema, Serialize)]
struct Device {
    /// Path of the audit device.
    path: String,
    /// Device type: "file", "socket", "syslog" or "http".
    #[serde(default, rename = "type")]
    kind: String,
    /// Human-readable description.
    #[serde(default)]
    description: String,
    /// Options of the device, such as `file_path`.
    #[serde(default)]
    options: BTreeMap<String, String>,
    /// Stored, but has no effect.
    #[serde(default)]
    local: bool,
}

#[derive(Deserialize, JsonSchema)]
struct HashRequest {
    /// Path of the audit device.
    path: String,
    /// The string to hash.
    #[serde(default)]
    input: String,
}

#[derive(JsonSchema, Serialize)]
struct Hashed {
    /// The hash, as it appears in the device's audit log.
    hash: String,
}

#[derive(Deserialize, JsonSchema)]
struct HeaderName {
    /// Name of the request header.
    header: String,
}

#[derive(Deserialize, JsonSchema)]
struct NewHeader {
    #[serde(flatten)]
    name: HeaderName,
    #[serde(flatten)]
    settings: HeaderSettings,
}

#[derive(Deserialize, JsonSchema, Serialize)]
struct HeaderSettings {
    /// Whether audit entries hash the value.
    #[serde(default)]
    hmac: bool,
}

/// Settings of request headers, by name.
type Headers = BTreeMap<String, HeaderSettings>;

#[derive(JsonSchema, Serialize)]
struct HeaderList {
    /// Settings of the audited request headers, by name.
    headers: Headers,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes.at("audit", "Lists the audit devices.").auth(PathAuth::Sudo).read(list);
    routes
        .at("audit/:path*", "Enables or disables an audit device.")
        .auth(PathAuth::Sudo)
        .write(enable)
        .delete(disable)
        .changing_dependencies();
    routes
        .at("audit-hash/:path*", "Returns the HMAC that an audit device writes for a string.")
        .write(hash)
        .writes(Writes::Nothing);

    let help = "Lists the audited request headers.";
    routes.at("config/auditing/request-headers", help).auth(PathAuth::Sudo).read(list_headers);
    let help = "Adds a request header to audit entries, or removes it.";
    routes
        .at("config/auditing/request-headers/:header", help)
        .ignoring_case()
        .auth(PathAuth::Sudo)
        .read(read_header)
        .write(set_header)
        .delete(remove_header);
}

async fn list(
    sys: &Services,
    _: Context<'_>,
    _: Nothing,
) -> Result<Reply<BTreeMap<String, Device>>> {
    let devices = sys.audit.list().into_iter().map(|device| {
        let shown = Device {
            path: device.path.clone(),
            kind: device.kind,
            description: device.description,
            options: device.options,
            local: device.local,
        };
        (device.path, shown)
    });
    Ok(Reply::new(&devices.collect::<BTreeMap<_, _>>())?.with_top_level_data())
}

async fn enable(sys: &Services, cx: Context<'_>, input: Device) -> Result<Reply> {
    let Device { path, kind, description, options, local } = input;
    let is_set = |name: &&str| options.get(*name).is_some_and(|value| !value.is_empty());
    if let Some(name) = ["filter", "exclude"].into_iter().find(is_set) {
        return Err(Error::invalid(format!(
            "the option {name} is not supported, because a device logs everything; leave it out"
        )));
    }

    // The audit service refuses an unknown type. The documentation of Terraform's provider adds a
    // description to the options.
    if let Some(known) = config::audit_options(&kind) {
        let known = [known.as_slice(), &["description"]].concat();
        crate::values::check_options(&options, &known, cx.mount)?;
    }

    sys.audit.enable(cx.view, &path, DeviceOptions { kind, description, local, options }).await?;
    Ok(Reply::none())
}

async fn disable(sys: &Services, cx: Context<'_>, input: DevicePath) -> Result<Reply> {
    sys.audit.disable(cx.view, &input.path).await?;
    Ok(Reply::none())
}

async fn hash(sys: &Services, _: Context<'_>, request: HashRequest) -> Result<Reply<Hashed>> {
    if request.input.is_empty() {
        return Err(Error::invalid("the \"input\" parameter is empty"));
    }
    let hash = sys.audit.hash(&request.path, &request.input)?;
    Ok(Reply::new(&Hashed { hash })?.with_top_level_data())
}

async fn list_headers(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply<HeaderList>> {
    let all = sys.audit.headers().into_iter();
    let headers = all.map(|(name, hmac)| (name, HeaderSettings { hmac })).collect();
    Ok(Reply::new(&HeaderList { headers })?.with_top_level_data())
}

async fn read_header(sys: &Services, _: Context<'_>, input: HeaderName) -> Result<Reply<Headers>> {
    let Some(hmac) = sys.audit.headers().remove(&input.header.to_ascii_lowercase()) else {
        return Err(Error::invalid("Could not find header in config"));
    };
    let shown = Headers::from([(input.header, HeaderSettings { hmac })]);
    Ok(Reply::new(&shown)?.with_top_level_data())
}

async fn set_header(sys: &Services, cx: Context<'_>, input: NewHeader) -> Result<Reply> {
    let was_hashed = sys.audit.headers().remove(&input.name.header.to_ascii_lowercase());
    cx.check_omissions(&input.settings, [("hmac", was_hashed == Some(true))])?;

    sys.audit.show_header(cx.view, &input.name.header, input.settings.hmac).await?;
    Ok(Reply::none())
}

async fn remove_header(sys: &Services, cx: Context<'_>, input: HeaderName) -> Result<Reply> {
    sys.audit.hide_header(cx.view, &input.header).await?;
    Ok(Reply::none())
}
