//! Converts the auth method `kubernetes`.

use async_trait::async_trait;
use auth_kubernetes::import;
use logical::Data;

use super::{check_name, text, token_params};
use crate::{
    Result,
    converter::{Converter, OldLogin},
    part::{Entry, Part},
    report::ItemKind,
    target::Target,
};

/// The deprecated fields of a role that `token_*` parameters have replaced.
const DEPRECATED_FIELDS: &[&str] =
    &["BoundCIDRs", "max_ttl", "num_uses", "period", "policies", "ttl"];

pub(crate) struct Kubernetes;

#[async_trait(?Send)]
impl Converter for Kubernetes {
    async fn convert(&self, part: &Part<'_>) -> Result {
        part.each("config", "config", ItemKind::Setting, async |entry, target| {
            config(part, &entry, target)
        })
        .await?;
        part.each("role/", "role/", ItemKind::Role, role).await
    }

    fn login(&self, _: &Part<'_>, login: &OldLogin) -> Result<Data> {
        let role = text(&login.internal, "role");
        let namespace = text(&login.metadata, "service_account_namespace");
        let name = text(&login.metadata, "service_account_name");
        let uid = text(&login.metadata, "service_account_uid");
        Ok(import::session(role, namespace, name, uid)?)
    }
}

fn config(part: &Part<'_>, entry: &Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    // A missing field is false, while the default of a new configuration is true.
    let skips_issuer: bool = record.take("disable_iss_validation")?;
    let skips_pod: bool = record.take("disable_local_ca_jwt")?;

    let certificate: String = record.take("ca_cert")?;
    if certificate.is_empty() && !skips_pod {
        part.note(
            "The mount reads the certificate of the cluster from its pod; run Strongroom in a \
             pod, or set kubernetes_ca_cert.",
        );
    }

    let host: String = record.take("host")?;
    if !certificate.is_empty() && plugin_api::plaintext::is_http(&host) {
        part.note(
            "Logins fail until kubernetes_host has https://, or kubernetes_ca_cert is empty.",
        );
    }

    record
        .set("disable_iss_validation", skips_issuer)
        .set("disable_local_ca_jwt", skips_pod)
        .set("kubernetes_ca_cert", certificate)
        .set("kubernetes_host", host)
        .keep(&["issuer", "pem_keys", "token_reviewer_jwt", "use_annotations_as_alias_metadata"]);
    Ok(import::configure(target.view, record.finish()?)?)
}

async fn role(entry: Entry, target: &Target<'_>) -> Result {
    check_name(&entry.name)?;
    let mut record = entry.record()?;
    token_params::convert(&mut record, DEPRECATED_FIELDS)?;
    record.keep(&[
        "alias_name_source",
        "audience",
        "bound_service_account_names",
        "bound_service_account_namespace_selector",
        "bound_service_account_namespaces",
    ]);
    target.write(&format!("role/{}", entry.name), record.finish()?).await.map(drop)
}
