//! The directory of `-blobs`: a file of wrapped test secrets for each version of a seal.
//!
//! A *blob* is a secret that the seal has encrypted. The suite checks that a new version of the
//! seal still decrypts the blobs of earlier versions, which it calls `Golden`.

use std::{fs, io, path::Path};

use atomic_file::Draft;
use conformance::seal::{Golden, Sample};
use plugin_api::{Seal, bounded};

use crate::error::{Error, Result};

/// Ending of the names of the files. The rest of a name is the seal's version.
const ENDING: &str = ".blobs";
/// Maximum length of a file.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Reads the blobs of all versions. Creates the directory if it is missing.
pub(crate) fn load(directory: &Path) -> Result<Vec<Golden>> {
    let unusable = |error| {
        Error::new(format!("-blobs={}: cannot use the directory: {error}", directory.display()))
    };
    fs::create_dir_all(directory).map_err(unusable)?;

    let mut blobs = Vec::new();
    for entry in fs::read_dir(directory).map_err(unusable)? {
        let name = entry.map_err(unusable)?.file_name();
        let Some(version) = name.to_str().and_then(|it| it.strip_suffix(ENDING)) else { continue };

        let path = directory.join(&name);
        let sample = read(&path).map_err(|error| {
            Error::new(format!(
                "cannot read {}: {error}; restore or remove the file",
                path.display()
            ))
        })?;
        blobs.extend(sample.into_golden(version));
    }
    Ok(blobs)
}

fn read(path: &Path) -> io::Result<Sample> {
    let text = bounded::read_text(path, FILE_BYTES_MAX)?;
    Sample::decode(&text).map_err(io::Error::other)
}

/// Saves new blobs, unless the directory has those of this version.
pub(crate) async fn save(directory: &Path, version: &str, seal: &dyn Seal) -> Result<()> {
    let path = directory.join(version.replace('/', "_") + ENDING);
    if path.exists() {
        return Ok(());
    }

    let write = async {
        let sample = Sample::of(seal).await.map_err(io::Error::other)?;
        Draft::beside(&path)?.with_content(sample.encode().as_bytes())?.commit_new(&path)
    };
    write.await.map_err(|error| Error::new(format!("cannot save {}: {error}", path.display())))?;

    tracing::info!("saved {}; keep it to test later versions", path.display());
    Ok(())
}
