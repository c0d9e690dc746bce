//! `provider=azure`: finds network interfaces by a tag, or those of a scale set.

mod identity;

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use cloud::{
    Http,
    azure::{self, Login},
};
use http::Request;
use outbound::Pause;
use plugin_api::{Error, Result, Secret};
use serde_json::Value;

use crate::{
    calls::{PAGES_MAX, refused, too_many_pages, unexpected},
    keys::Keys,
    provider::{Peer, Provider, Session, Variables, failed},
};

const CALL: &str = "the request for network interfaces";
/// The API of scale sets' network interfaces has no newer version.
const API_VERSION: &str = "2018-10-01";

/// The checked settings of a search in Azure.
pub(crate) struct Azure {
    list: InterfaceList,
    login: Login,
    ca_file: Option<String>,
    variables: Variables,
    pause: Arc<Pause>,
}

/// A list of network interfaces in Azure Resource Manager.
#[derive(Clone)]
struct InterfaceList {
    /// URL of the first page.
    url: String,
    /// Name and value of the tag that an interface must have.
    tag: Option<(String, String)>,
    /// Permission that an identity needs to read the list.
    permission: &'static str,
}

struct Connection {
    list: InterfaceList,
    http: Http,
    token: Secret<String>,
}

impl Azure {
    pub(crate) fn new(keys: &mut Keys, variables: Variables) -> Result<Self> {
        // This key is accepted and ignored, because the client sends no telemetry.
        keys.take("msft_telemetry_opt_in");

        let azure::Endpoints { authority, management, .. } =
            azure::Endpoints::of(keys.take("environment").as_deref())?;
        let endpoint = keys.take("endpoint").unwrap_or_else(|| management.to_owned());
        let endpoint = cloud::endpoint(&endpoint, "endpoint", &["https"])?;

        let subscription =
            keys.take("subscription_id").or(variables.get("ARM_SUBSCRIPTION_ID").cloned());
        let subscription = subscription.ok_or_else(|| {
            Error::config(
                "provider=azure needs subscription_id, or the variable ARM_SUBSCRIPTION_ID",
            )
        })?;
        let list = InterfaceList::new(
            keys,
            &format!("{endpoint}/subscriptions/{}", segment(&subscription)?),
        )?;

        let login =
            Login::new(identity::choose(keys, &variables)?, &variables, authority, management)?;
        Ok(Self {
            list,
            login,
            ca_file: keys.take("tls_ca_file"),
            variables,
            pause: Arc::default(),
        })
    }
}

#[async_trait]
impl Provider for Azure {
    async fn connect(&self) -> Result<Box<dyn Session>> {
        let http = Http::new(self.ca_file.clone(), &self.variables).await?;
        let http = http.with_pause(self.pause.clone());
        let token =
            self.login.token(&http, "tenant_id, client_id and secret_access_key").await?.secret;
        Ok(Box::new(Connection { list: self.list.clone(), http, token }))
    }
}

impl InterfaceList {
    /// Chooses the interfaces with a tag in the whole subscription, or all interfaces of one scale
    /// set.
    fn new(keys: &mut Keys, subscription_url: &str) -> Result<Self> {
        let url_of = |path: &str| {
            format!("{subscription_url}/{path}/networkInterfaces?api-version={API_VERSION}")
        };

        let given = ["tag_name", "tag_value", "resource_group", "vm_scale_set"];
        match given.map(|key| keys.take(key)) {
            [Some(name), Some(value), None, None] => Ok(Self {
                url: url_of("providers/Microsoft.Network"),
                tag: Some((name, value)),
                permission: "Microsoft.Network/networkInterfaces/read",
            }),
            [None, None, Some(group), Some(set)] => {
                let path = format!(
                    "resourceGroups/{}/providers/Microsoft.Compute/virtualMachineScaleSets/{}",
                    segment(&group)?,
                    segment(&set)?
                );
                let permission = "Microsoft.Compute/virtualMachineScaleSets/*/read";
                Ok(Self { url: url_of(&path), tag: None, permission })
            }
            _ => Err(Error::config(
                "provider=azure needs either tag_name and tag_value, or resource_group and \
                 vm_scale_set",
            )),
        }
    }

    /// Reports whether a network interface has the tag, if the search names one.
    fn selects(&self, interface: &Value) -> bool {
        let Some((wanted_name, wanted_value)) = &self.tag else { return true };
        let Some(tags) = interface.get("tags").and_then(Value::as_object) else { return false };

        // Azure ignores the case of a tag's name, but not that of its value.
        tags.iter()
            .any(|(name, value)| name.eq_ignore_ascii_case(wanted_name) && value == wanted_value)
    }

    /// Returns the private addresses of a network interface, if the search selects it.
    fn peers_of(&self, interface: &Value) -> Vec<Peer> {
        if !self.selects(interface) {
            return Vec::new();
        }

        let all = interface.pointer("/properties/ipConfigurations").and_then(Value::as_array);
        let peer = |it: &Value| Peer::parse(it.pointer("/properties/privateIPAddress")?.as_str()?);
        all.into_iter().flatten().filter_map(peer).collect()
    }
}

impl Connection {
    async fn page(&self, url: &str) -> Result<Value> {
        let authorization = format!("Bearer {}", self.token.expose());
        let request = Request::get(url).header("authorization", authorization).body(Bytes::new());
        let response = self.http.send(request.map_err(|_| unexpected(CALL))?).await?;

        let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        if response.status().is_success() {
            return Ok(body);
        }

        let [code, message] = ["/error/code", "/error/message"]
            .map(|path| body.pointer(path).and_then(Value::as_str).unwrap_or_default());
        let status = response.status().as_u16();
        Err(refused(CALL, status, &format!("{code}: {message}"), self.list.permission))
    }
}

#[async_trait]
impl Session for Connection {
    async fn peers(&self) -> Result<Vec<Peer>> {
        let mut peers = Vec::new();
        let mut url = self.list.url.clone();

        for _ in 0..PAGES_MAX {
            let page = self.page(&url).await?;
            let interfaces = page.get("value").and_then(Value::as_array);
            let interfaces = interfaces.ok_or_else(|| unexpected(CALL))?;
            peers.extend(interfaces.iter().flat_map(|interface| self.list.peers_of(interface)));

            url = match page.get("nextLink").and_then(Value::as_str) {
                None | Some("") => return Ok(peers),
                Some(next) if azure::same_origin(next, &url) => next.to_owned(),
                Some(_) => {
                    return Err(failed(
                        "the next page of the list is on another host, which must not get the \
                         access token; check the key endpoint",
                    ));
                }
            };
        }
        Err(too_many_pages(CALL))
    }
}

/// Encodes a name as one segment of a path.
fn segment(name: &str) -> Result<String> {
    // Azure has no such names, and `..` would lead to another resource.
    if name.ends_with('.') {
        return Err(Error::config(
            "subscription_id, resource_group and vm_scale_set cannot end in a dot",
        ));
    }
    Ok(azure::encode(name))
}
