//! The URLs that certificates name: `config/urls`, and the addresses of the cluster for templates.

use sdk::{
    Changes, Context, Error, Item, JsonSchema, Nothing, Reply, Result, Routes, View, Writes,
};
use serde::{Deserialize, Serialize};

use crate::{
    Pki,
    issuers::{Issuers, Records},
    x509::Urls,
};

/// Maximum number of URLs of one kind.
const URLS_MAX: usize = 16;
/// Maximum length of a URL.
const URL_BYTES_MAX: usize = 1024;

/// The addresses are local data, because each cluster has its own CRLs.
const CLUSTER: Item<Cluster> = Item::new("config/cluster");

/// The addresses of the mount on this cluster.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Cluster {
    /// URL of this mount on this cluster, such as `https://secrets.example.com/v1/pki`. ACME and
    /// the `{{cluster_path}}` template use it.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) path: String,
    /// URL for the `{{cluster_aia_path}}` template, usually with plain HTTP.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) aia_path: String,
}

impl Cluster {
    /// Reads the addresses. `view` is the view of the mount.
    pub(crate) async fn load(view: &dyn View) -> Result<Self> {
        CLUSTER.get_or_default(&view.local()).await
    }
}

/// The URLs of a mount or of one issuer.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct UrlSettings {
    #[serde(flatten)]
    pub(crate) urls: Urls,
    /// Whether the URLs may contain `{{issuer_id}}`, `{{cluster_path}}` and `{{cluster_aia_path}}`.
    pub(crate) enable_templating: bool,
}

impl UrlSettings {
    pub(crate) fn is_empty(&self) -> bool {
        self.urls == Urls::default()
    }

    /// Checks the URLs of a request. Templates are filled with example values for this check.
    pub(crate) fn validate(&self) -> Result<()> {
        let example = "https://example.com/v1/pki".to_owned();
        self.fill("id", &Cluster { path: example.clone(), aia_path: example }).map(drop)
    }

    /// Returns the URLs for the certificates of an issuer, with the templates filled for this
    /// cluster.
    pub(crate) async fn resolve(&self, view: &dyn View, issuer_id: &str) -> Result<Urls> {
        match self.enable_templating {
            true => self.fill(issuer_id, &Cluster::load(view).await?),
            false => Ok(self.urls.clone()),
        }
    }

    /// Adds a warning to a reply if the templates cannot be filled on this cluster.
    pub(crate) async fn warn<T>(&self, view: &dyn View, reply: Reply<T>) -> Result<Reply<T>> {
        Ok(match self.fill("id", &Cluster::load(view).await?) {
            Ok(_) => reply,
            Err(error) => reply.with_warning(format!("issuance may fail: {}", error.public)),
        })
    }

    /// Returns the URLs with their templates filled, and checks each result.
    fn fill(&self, issuer_id: &str, cluster: &Cluster) -> Result<Urls> {
        let mut urls = self.urls.clone();
        let lists = [
            ("issuing_certificates", &mut urls.issuing_certificates),
            ("crl_distribution_points", &mut urls.crl_distribution_points),
            ("delta_crl_distribution_points", &mut urls.delta_crl_distribution_points),
            ("ocsp_servers", &mut urls.ocsp_servers),
        ];

        for (field, list) in lists {
            if list.len() > URLS_MAX {
                let text = format!("{field} has more than {URLS_MAX} URLs; remove some");
                return Err(Error::invalid(text));
            }

            for url in list {
                if self.enable_templating {
                    *url = fill_template(url, issuer_id, cluster)?;
                }
                check_url(field, url)?;
            }
        }
        Ok(urls)
    }
}

fn fill_template(template: &str, issuer_id: &str, cluster: &Cluster) -> Result<String> {
    let mut url = template.replace("{{issuer_id}}", issuer_id);
    for (placeholder, field, value) in [
        ("{{cluster_path}}", "path", &cluster.path),
        ("{{cluster_aia_path}}", "aia_path", &cluster.aia_path),
    ] {
        if value.is_empty() && url.contains(placeholder) {
            return Err(Error::invalid(format!(
                "a URL of the issuer contains {placeholder}, but this cluster has no {field}; \
                 write it to config/cluster"
            )));
        }
        url = url.replace(placeholder, value.trim_end_matches('/'));
    }
    Ok(url)
}

fn check_url(field: &str, url: &str) -> Result<()> {
    if url.len() > URL_BYTES_MAX {
        let text = format!("a URL in {field} has more than {URL_BYTES_MAX} bytes; shorten it");
        return Err(Error::invalid(text));
    }

    let is_plain = url.bytes().all(|it| it.is_ascii_graphic() && !b"{}".contains(&it));
    if is_plain && url.contains("://") && url::Url::parse(url).is_ok() {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "invalid URL found in parameter {field}: {url:?}; write an absolute URL in ASCII, and \
         enable templating if it has a template"
    )))
}

pub(crate) fn routes(routes: &mut Routes<Pki>) {
    let help = "Sets the URLs in certificates, for issuers that have no URLs of their own.";
    routes.at("config/urls", help).read(read_urls).write(write_urls);
    routes
        .at("config/cluster", "Sets the mount's URLs on this cluster.")
        .read(read_cluster)
        .write(write_cluster)
        .writes(Writes::Local);
}

async fn read_urls(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply<UrlSettings>> {
    Reply::new(&Issuers::load(cx.view).await?.urls)
}

async fn write_urls(
    engine: &Pki,
    cx: Context<'_>,
    changes: Changes<UrlSettings>,
) -> Result<Reply<UrlSettings>> {
    let mut records = Records::load(cx.view).await?;
    records.urls = changes.apply(Some(&records.urls))?;
    records.urls.validate()?;
    records.save_with_metrics(engine, &cx)?;
    records.urls.warn(cx.view, Reply::new(&records.urls)?).await
}

async fn read_cluster(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply<Cluster>> {
    Reply::new(&Cluster::load(cx.view).await?)
}

async fn write_cluster(
    _: &Pki,
    cx: Context<'_>,
    changes: Changes<Cluster>,
) -> Result<Reply<Cluster>> {
    let cluster = changes.apply(Some(&Cluster::load(cx.view).await?))?;
    for (field, url) in [("path", &cluster.path), ("aia_path", &cluster.aia_path)] {
        if !url.is_empty() {
            check_url(field, url)?;
        }
    }

    CLUSTER.put(&cx.view.local(), &cluster)?;
    Reply::new(&cluster)
}
