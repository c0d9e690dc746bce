//! Publishes plugin files in OCI registries, and installs them from there.
//!
//! A plugin is an artifact with one layer: the file. Its configuration is the plugin's manifest. The
//! digest of the OCI manifest therefore fixes every byte that is installed.

use std::{
    fs::Permissions,
    os::unix::fs::PermissionsExt as _,
    panic::AssertUnwindSafe,
    path::{Path, PathBuf},
};

use atomic_file::{DirectorySync, Draft};
use futures_util::{FutureExt as _, TryStreamExt as _};
use oci_client::{
    Reference,
    client::{Config, ImageLayer},
    manifest::{OCI_IMAGE_MEDIA_TYPE, OciDescriptor, OciImageManifest, OciManifest},
};
use plugin_api::{bounded, digest::sha256};
use serde::Serialize;

pub use self::connection::RegistryOptions;
use self::{
    connection::{Connection, Transfer, reference, upload},
    login::Login,
};
use crate::{
    error::{Error, Result},
    file::{Format, PluginFile},
    runtime,
};

mod connection;
mod login;
mod token;

/// Media type of the configuration, by which registries tell a plugin from an image.
const CONFIG_TYPE: &str = "application/vnd.strongroom.plugin.config.v1+json";
const COMPONENT_TYPE: &str = "application/wasm";
const LIBRARY_TYPE: &str = "application/vnd.strongroom.plugin.library.v1";
/// Annotation of a layer with the name of its file.
const TITLE: &str = "org.opencontainers.image.title";
/// Maximum length of the name of an installed file, without its extension.
const NAME_BYTES_MAX: usize = 100;

/// A plugin file in a registry.
#[derive(Debug, Serialize)]
pub struct PublishedPlugin {
    /// Name of the plugin in its manifest.
    pub name: String,
    /// Reference with the digest, for `plugin install`.
    pub reference: String,
    /// SHA-256 digest of the file, in hexadecimal.
    pub sha256: String,
}

/// A plugin file that was downloaded and verified.
#[derive(Debug, Serialize)]
pub struct InstalledPlugin {
    /// Name of the plugin in its manifest.
    pub name: String,
    /// Absolute path of the file.
    pub path: PathBuf,
    /// SHA-256 digest of the file, in hexadecimal.
    pub sha256: String,
    /// Stanzas for the configuration of a server.
    pub stanza: String,
}

/// The parts of a plugin's OCI manifest that the commands need.
struct Artifact {
    /// The layer with the plugin file.
    layer: OciDescriptor,
    /// The digest of the OCI manifest.
    digest: String,
}

/// A layer with its verified content.
struct Download {
    layer: OciDescriptor,
    bytes: Vec<u8>,
}

/// Uploads a plugin file under a tag, and checks that the registry has it.
pub fn push(path: &str, target: &str, options: &RegistryOptions) -> Result<PublishedPlugin> {
    let has_tag = target.rsplit('/').next().is_some_and(|name| name.contains(':'));
    let file = PluginFile::read(path)?;
    let target = reference(target)?;
    if target.digest().is_some() || !has_tag {
        return Err(Error::new("the reference needs a tag and no digest, as in HOST/NAME:1.0.0"));
    }

    let name = file.manifest()?.name.clone();
    let failed = |error: &dyn std::fmt::Display| Error::new(format!("{path}: {error}"));
    let title = [(TITLE.to_owned(), file_name(&file)?)];
    let media_type = match file.format {
        Format::Component(_) => COMPONENT_TYPE,
        Format::Library(_) => LIBRARY_TYPE,
    };
    let bytes =
        bounded::read_file(path, plugin_host::FILE_BYTES_MAX).map_err(|error| failed(&error))?;
    let layers = [ImageLayer::new(bytes, media_type.to_owned(), Some(title.into()))];

    let description = serde_json::to_vec(file.manifest()?).map_err(|error| failed(&error))?;
    let config = Config::new(description, CONFIG_TYPE.to_owned(), None);
    let mut manifest = OciImageManifest::build(&layers, &config, None);
    manifest.media_type = Some(OCI_IMAGE_MEDIA_TYPE.to_owned());

    run_catching_panics(async {
        let login = Login::find(target.registry()).await?;
        for blob in layers.iter().map(|layer| &layer.data).chain([&config.data]) {
            upload(&target, options, &login, blob.clone()).await?;
        }

        let registry =
            Connection::open(&target, options, &login, Transfer::MonolithicUpload(0)).await?;
        let pushed = registry.client.push_manifest(&target, &OciManifest::Image(manifest)).await;
        pushed.map_err(|error| registry.error(&error))?;

        // Reading the manifest back confirms the upload, and gives the digest for the reference.
        let Artifact { layer, digest } = read_manifest(&registry, &target).await?;
        if layer.digest != format!("sha256:{}", file.sha256()) {
            return Err(Error::new(format!(
                "{target} has another file than {path}; push it again"
            )));
        }
        Ok(PublishedPlugin { name, reference: pinned(&target, &digest), sha256: file.sha256() })
    })
}

/// Downloads the plugin with a digest into a folder. Runs none of its code.
///
/// Another file with the same name is replaced only if `replace` is set.
pub fn install(
    source: &str,
    folder: &Path,
    replace: bool,
    options: &RegistryOptions,
) -> Result<InstalledPlugin> {
    let source = reference(source)?;
    let failed = |error: std::io::Error| {
        Error::new(format!("cannot write to the folder {}: {error}", folder.display()))
    };
    let staging = tempfile::tempdir_in(folder).map_err(failed)?;
    let Download { layer, bytes } = run_catching_panics(download(&source, options))?;

    // The file is checked in a temporary folder first. A component without a manifest takes its
    // name from its file, so the temporary file gets the name under which it was pushed.
    let title = layer.annotations.as_ref().and_then(|all| all.get(TITLE)?.strip_suffix(".wasm"));
    let staged = staging
        .path()
        .join(format!("{}.wasm", title.filter(|it| is_plain(it)).unwrap_or("plugin")));
    let draft = Draft::at(&staged, 0o600).and_then(|it| it.with_content(&bytes)).map_err(failed)?;
    // The server may run as another user, and refuses a file that others can change.
    draft.file().set_permissions(Permissions::from_mode(0o644)).map_err(failed)?;

    let shown = staged.display().to_string();
    // Errors name the reference instead of the temporary file.
    let named = |error: Error| Error::new(error.to_string().replace(&shown, &source.whole()));
    let path = folder.join(loadable_name(&shown).map_err(named)?);
    if !replace
        && path.exists()
        && bounded::read_file(&path, plugin_host::FILE_BYTES_MAX).ok() != Some(bytes)
    {
        return Err(Error::new(format!(
            "{} exists with different content; add -replace, and then update the sha256 of its stanza",
            path.display()
        )));
    }
    draft.with_sync(DirectorySync::BestEffort).commit(&path).map_err(failed)?;

    let file = PluginFile::read(&path.display().to_string())?;
    Ok(InstalledPlugin {
        name: file.manifest()?.name.clone(),
        sha256: file.sha256(),
        stanza: file.stanza()?,
        path: file.path,
    })
}

/// Runs calls of a registry. `oci-client` panics if a token or an address in a response is malformed.
fn run_catching_panics<T>(calls: impl Future<Output = Result<T>>) -> Result<T> {
    let malformed =
        |_| Err(Error::new("the registry has sent an invalid token or address; check it"));
    runtime::block_on(async {
        AssertUnwindSafe(calls).catch_unwind().await.unwrap_or_else(malformed)
    })
}

/// Returns the layer that a reference with a digest names, and its verified content.
async fn download(source: &Reference, options: &RegistryOptions) -> Result<Download> {
    let open = async |login: &Login| {
        let registry = Connection::open(source, options, login, Transfer::Download).await?;
        let manifest = read_manifest(&registry, source).await?;
        Ok::<_, Error>((registry, manifest))
    };

    let login = Login::find(source.registry()).await?;
    let (registry, Artifact { layer, digest }) = match open(&login).await {
        // Registries reject expired credentials even for a public repository, so try without them.
        // If that fails too, the first error is reported.
        Err(error) if !login.is_anonymous() => open(&Login::default()).await.map_err(|_| error)?,
        opened => opened?,
    };

    match source.digest() {
        Some(wanted) if wanted == digest => {
            read_layer(&registry, source, &layer).await.map(|bytes| Download { layer, bytes })
        }
        Some(_) => Err(Error::new(format!("the registry has sent {digest} for {source}"))),
        None => Err(Error::new(format!(
            "a tag can change, so the reference needs a digest; ask the author for it, or trust \
             the one that the tag has now: {}",
            pinned(source, &digest)
        ))),
    }
}

/// Returns the file name under which a downloaded plugin is installed. Fails if this server could
/// not load the plugin, whatever its stanza grants.
fn loadable_name(path: &str) -> Result<String> {
    let file = PluginFile::read(path)?;
    let name = file_name(&file)?;
    let errors = plugin_host::check_file(&file.spec()?);
    match errors.iter().find(|error| error.missing_grant().is_none()) {
        Some(error) => Err(Error::new(format!("{path} cannot be loaded here: {error}"))),
        None => Ok(name),
    }
}

/// Reports whether a name is safe as a file name: it has no slashes, dots or special characters.
fn is_plain(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    name.bytes().all(is_allowed) && (1..=NAME_BYTES_MAX).contains(&name.len())
}

/// Returns the name under which a plugin is installed. The plugin chooses it, so it must not be a
/// path.
fn file_name(file: &PluginFile) -> Result<String> {
    let name = &file.manifest()?.name;
    if !is_plain(name) {
        return Err(Error::new(format!(
            "the plugin's manifest has the name {name:?}; a name in a registry has up to \
             {NAME_BYTES_MAX} letters, digits, hyphens and underscores"
        )));
    }
    Ok(match file.format {
        Format::Component(_) => format!("{name}.wasm"),
        Format::Library(_) => format!("{name}.so"),
    })
}

/// Returns a reference that names a digest instead of a tag.
fn pinned(reference: &Reference, digest: &str) -> String {
    format!("{}/{}@{digest}", reference.registry(), reference.repository())
}

fn is_sha256(digest: &str) -> bool {
    digest
        .strip_prefix("sha256:")
        .is_some_and(|digits| hex::decode(digits).is_ok_and(|it| it.len() == 32))
}

fn digest_of(bytes: &[u8]) -> String {
    format!("sha256:{}", hex::encode(sha256(bytes)))
}

/// Reads the OCI manifest that a reference names. Fails unless it describes a plugin.
async fn read_manifest(registry: &Connection, source: &Reference) -> Result<Artifact> {
    let pulled =
        registry.client.pull_manifest_raw(source, &registry.login, &[OCI_IMAGE_MEDIA_TYPE]);
    let (bytes, _) = pulled.await.map_err(|error| registry.error(&error))?;

    let manifest = serde_json::from_slice::<OciImageManifest>(&bytes).ok();
    let layers = manifest.filter(|it| it.config.media_type == CONFIG_TYPE).map(|it| it.layers);
    match layers.as_deref() {
        // With `urls`, the client would ask servers that the user has not named.
        Some([layer]) if is_sha256(&layer.digest) => Ok(Artifact {
            layer: OciDescriptor { urls: None, ..layer.clone() },
            digest: digest_of(&bytes),
        }),
        _ => Err(Error::new(format!(
            "{source} is not a plugin; publish it with: strongroom plugin push"
        ))),
    }
}

/// Downloads a layer, and checks its size and its digest.
async fn read_layer(
    registry: &Connection,
    source: &Reference,
    layer: &OciDescriptor,
) -> Result<Vec<u8>> {
    let limit = plugin_host::FILE_BYTES_MAX;
    let size = u64::try_from(layer.size).ok().filter(|size| *size <= limit).ok_or_else(|| {
        Error::new(format!(
            "{source} has {} bytes, but a plugin may have at most {limit}",
            layer.size
        ))
    })?;

    let pulled = registry.client.pull_blob_stream(source, layer).await;
    let mut chunks = pulled.map_err(|error| registry.error(&error))?.stream;
    let mut bytes = Vec::new();
    let broken = |why: &dyn std::fmt::Display| {
        Error::new(format!("the download of {source} is damaged, so nothing was installed: {why}"))
    };
    while let Some(chunk) = chunks.try_next().await.map_err(|error| broken(&error))? {
        bytes.extend_from_slice(&chunk);
        if bytes.len() as u64 > size {
            return Err(broken(&format!("it has more than {size} bytes")));
        }
    }

    if digest_of(&bytes) != layer.digest {
        return Err(broken(&"it has another digest"));
    }
    Ok(bytes)
}
