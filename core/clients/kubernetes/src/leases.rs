//! Reads and changes `Lease` objects. Each change names the version that it expects.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::Method;
use plugin_api::{Error, Op, Result};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::client::{ApiRequest, Client, Resource, check_name};

const LEASES: Resource = Resource { group: "apis/coordination.k8s.io/v1", name: "leases" };

/// The parts of a `Lease` object that a lock uses.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Lease {
    /// The object's `resourceVersion`, or `None` for an object that does not exist yet.
    pub version: Option<String>,
    /// Annotations of the object. A change keeps those that it does not name.
    pub annotations: BTreeMap<String, String>,
    /// The field `holderIdentity`.
    pub holder: String,
    /// The field `leaseDurationSeconds`.
    pub seconds: i32,
    /// The field `renewTime`, in RFC 3339 with six decimal places.
    pub renewed: Option<String>,
}

impl Client {
    /// Returns a Lease if it exists. The read sees all earlier changes. Needs the RBAC verb `get`.
    pub async fn lease(&self, op: Op, namespace: &str, name: &str) -> Result<Option<Lease>> {
        let call = request(Method::GET, "get", namespace, suffix(name)?, &Value::Null);
        let Some(body) = self.send_unless(op, &call, &[404]).await? else { return Ok(None) };

        let Object { metadata, spec } = parse(&body)?;
        Ok(Some(Lease {
            version: Some(metadata.resource_version),
            annotations: metadata.annotations,
            holder: spec.holder_identity.unwrap_or_default(),
            seconds: spec.lease_duration_seconds.unwrap_or_default(),
            renewed: spec.renew_time,
        }))
    }

    /// Creates or changes a Lease. Returns its new version, or `None` if it does not have
    /// `lease.version`. Needs the RBAC verbs `create` and `patch`.
    pub async fn set_lease(
        &self,
        op: Op,
        namespace: &str,
        name: &str,
        lease: &Lease,
    ) -> Result<Option<String>> {
        let Lease { version, annotations, holder, seconds, renewed } = lease;
        let suffix = suffix(name)?;
        let body = json!({
            "metadata": {"name": name, "resourceVersion": version, "annotations": annotations},
            "spec": {"holderIdentity": holder, "leaseDurationSeconds": seconds, "renewTime": renewed},
        });

        // 409 means that the Lease exists or has another version, and 404 that it was deleted. For
        // a new Lease, 404 is an error, because it means that the namespace is missing.
        let (call, conflicts): (_, &[u16]) = match version {
            None => (request(Method::POST, "create", namespace, String::new(), &body), &[409]),
            Some(_) => (request(Method::PATCH, "patch", namespace, suffix, &body), &[404, 409]),
        };
        let Some(body) = self.send_unless(op, &call, conflicts).await? else { return Ok(None) };
        Ok(Some(parse(&body)?.metadata.resource_version))
    }

    /// Deletes a Lease. Returns `false` if it does not have this version. Needs the RBAC verb
    /// `delete`.
    pub async fn delete_lease(
        &self,
        op: Op,
        namespace: &str,
        name: &str,
        version: &str,
    ) -> Result<bool> {
        let body = json!({"preconditions": {"resourceVersion": version}});
        let call = request(Method::DELETE, "delete", namespace, suffix(name)?, &body);
        Ok(self.send_unless(op, &call, &[404, 409]).await?.is_some())
    }

    /// Returns the body of a successful response, or `None` for one of the `expected` statuses.
    async fn send_unless(
        &self,
        op: Op,
        call: &ApiRequest<'_>,
        expected: &[u16],
    ) -> Result<Option<Bytes>> {
        let response = self.exchange(op, call).await?;
        let status = response.status().as_u16();
        match status {
            200..300 => Ok(Some(response.into_body())),
            404 if !is_about_lease(response.body()) => Err(self.refusal(call, &response)),
            _ if expected.contains(&status) => Ok(None),
            _ => Err(self.refusal(call, &response)),
        }
    }
}

/// Reports whether a refusal names a Lease. An unknown path also has the status 404.
fn is_about_lease(body: &[u8]) -> bool {
    let status: Value = serde_json::from_slice(body).unwrap_or_default();
    status.pointer("/details/kind").and_then(Value::as_str) == Some(LEASES.name)
}

fn parse(body: &[u8]) -> Result<Object> {
    serde_json::from_slice(body)
        .map_err(|_| Error::config("the response is no Lease; check the address of the API server"))
}

/// Returns the end of the URL of the Lease with this name.
fn suffix(name: &str) -> Result<String> {
    check_name("Lease", name).map(|()| format!("/{name}"))
}

fn request<'a>(
    method: Method,
    verb: &'static str,
    namespace: &'a str,
    suffix: String,
    body: &Value,
) -> ApiRequest<'a> {
    let body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
    ApiRequest { resource: LEASES, method, verb, namespace, suffix, body }
}

// === the JSON of the API server ===

#[derive(Deserialize)]
struct Object {
    metadata: Metadata,
    #[serde(default)]
    spec: Spec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    resource_version: String,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    holder_identity: Option<String>,
    lease_duration_seconds: Option<i32>,
    renew_time: Option<String>,
}
