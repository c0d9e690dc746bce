//! Lists and deletes the old versions of an object in S3. `object_store` has no such requests.

use async_trait::async_trait;
use cloud::aws::xml;
use http::Method;
use object_store::{
    aws::{AwsAuthorizer, AwsCredentialProvider},
    client::{HttpRequestBody, HttpResponse, HttpService},
    path::Path,
};

use crate::{
    bucket::Versions,
    failure,
    transport::{Transport, UnconfirmedDeletion},
};

/// ID of a version that was written without versioning. While versioning is suspended, each write
/// gets this ID again, so it can become the current version after a listing.
const REUSED_ID: &str = "null";

/// The client for the versions in one bucket.
pub(super) struct S3Versions {
    /// URL of the bucket, without a slash at its end.
    pub(super) url: String,
    pub(super) region: String,
    pub(super) credentials: AwsCredentialProvider,
    pub(super) transport: Transport,
}

impl S3Versions {
    /// Sends a signed request without a body. `target` follows the URL of the bucket.
    async fn send(&self, method: Method, target: &str) -> object_store::Result<HttpResponse> {
        let request = http::Request::builder().method(method).uri(format!("{}{target}", self.url));
        let mut request = request.body(HttpRequestBody::empty()).map_err(failed)?;

        let credential = self.credentials.get_credential().await?;
        AwsAuthorizer::new(&credential, "s3", &self.region).try_authorize(&mut request, None)?;
        self.transport.call(request).await.map_err(failed)
    }
}

#[async_trait]
impl Versions for S3Versions {
    async fn list_old(&self, path: &Path) -> object_store::Result<Vec<String>> {
        let target = format!("?versions=&prefix={}", encode(path.as_ref()));
        let response = self.send(Method::GET, &target).await?;
        let listing = response.into_body().bytes().await.map_err(failed)?;

        let old = |element| old_ids(&listing, element, path.as_ref()).unwrap_or_default();
        Ok([old("Version"), old("DeleteMarker")].concat())
    }

    async fn delete(&self, path: &Path, id: &str) -> object_store::Result<()> {
        let segments: Vec<String> = path.as_ref().split('/').map(encode).collect();
        let target = format!("/{}?versionId={}", segments.join("/"), encode(id));

        match self.send(Method::DELETE, &target).await {
            // If the version still exists, the next listing has it again.
            Err(error) if failure::find::<UnconfirmedDeletion>(&error).is_some() => Ok(()),
            result => result.map(drop),
        }
    }
}

/// Returns the IDs of the elements of a listing that belong to the object `name`, and can never be
/// its current version. Returns `None` if an element is incomplete.
fn old_ids(listing: &[u8], element: &str, name: &str) -> Option<Vec<String>> {
    let field = |field: &str| xml::texts(listing, &format!("ListVersionsResult/{element}/{field}"));
    let (names, ids, latest) = (field("Key")?, field("VersionId")?, field("IsLatest")?);
    if names.len() != ids.len() || latest.len() != ids.len() {
        return None;
    }

    // A deletion with an empty ID would delete the current version.
    let is_unique = |id: &str| !id.is_empty() && id != REUSED_ID;
    let versions = ids.into_iter().zip(names.iter().zip(&latest));
    let old =
        versions.filter(|(id, (key, latest))| *key == name && *latest == "false" && is_unique(id));
    Some(old.map(|(id, _)| id).collect())
}

/// Escapes a part of a URL as the signature of AWS requires. `Url` would escape fewer characters.
fn encode(text: &str) -> String {
    let escape = |byte: u8| {
        let is_plain = byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
        if is_plain { char::from(byte).to_string() } else { format!("%{byte:02X}") }
    };
    text.bytes().map(escape).collect()
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> object_store::Error {
    object_store::Error::Generic { store: "S3", source: Box::new(error) }
}
