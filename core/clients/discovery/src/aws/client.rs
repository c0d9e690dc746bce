//! Finds the region and the credentials, and sends signed requests.

use bytes::Bytes;
use cloud::{
    Http,
    aws::{self, Credentials, Environment, Signer},
};
use http::Response;
use plugin_api::{Error, Result};

use super::Aws;

/// A client of one service in one region.
pub(super) struct Client {
    http: Http,
    service: &'static str,
    region: String,
    url: String,
    credentials: Credentials,
}

impl Client {
    pub(super) async fn connect(aws: &Aws) -> Result<Self> {
        let ca_file = match &aws.ca_file {
            Some(file) => Some(file.clone()),
            None => aws::ca_file(&aws.variables).await,
        };
        let http = Http::new(ca_file, &aws.variables).await?.with_pause(aws.pause.clone());

        // `aws::variables` also accepts the older names of the access key's variables, as the seal
        // does.
        let mut variables = aws.variables.clone();
        variables.extend(aws::variables(&|name| aws.variables.get(name).cloned()));
        let environment = Environment::load(&http, variables).await;

        let region = environment.region().ok_or_else(|| {
            Error::config(
                "neither a variable, a profile nor the instance names a region; add the key region",
            )
        })?;
        aws::check_region(&region)?;

        let advice = "add the keys access_key_id and secret_access_key";
        let credentials = match &aws.credentials {
            Some(credentials) => credentials.clone(),
            None => environment.credentials(advice).await?,
        };

        let service = aws.service.name();
        let variant = aws::endpoint_variant(&aws.variables, None);
        let url = aws.endpoint.clone().unwrap_or_else(|| variant.url(service, &region));
        Ok(Self { http, service, region, url: format!("{url}/"), credentials })
    }

    /// Signs and sends a request. Returns the response, whatever its status is.
    pub(super) async fn post(
        &self,
        headers: &[(&str, &str)],
        body: String,
    ) -> Result<Response<Bytes>> {
        let Self { credentials, service, region, .. } = self;
        self.http
            .send(Signer { credentials, service, region }.post(&self.url, headers, body)?)
            .await
    }
}
