//! `kv get`, `kv list` and `kv scan`.

use client::ApiRequest;
use terminal::{
    Args, Failure, Outcome, out,
    show::{self, Format, Secret},
};

use crate::{
    commands::kv::{SecretPath, expect_secret, print_members, print_path},
    commands::listing::{self, Depth},
    session::Session,
};

pub(super) fn get(args: &Args) -> Outcome {
    let session = Session::open(args)?;
    let secret_path = SecretPath::find(args, &session)?;
    let path = secret_path.api("data");

    let mut request = ApiRequest::get(&path);
    let version = args.flags.number("version").filter(|version| *version > 0);
    secret_path.refuse_if_unversioned(version.is_some(), "version")?;
    if let Some(version) = version {
        request = request.query("version", version.to_string());
    }

    let reply = session.find(&format!("Error reading {path}"), &request)?;
    let secret = expect_secret(reply.as_ref(), &path)?;
    if secret.data().is_null() && secret.wrap_info().is_none() {
        // The response contains only a warning, which explains the error in the path.
        return Err(Failure::Remote(format!("No value found at {path}")));
    }

    if secret.wrap_info().is_some() {
        return show::secret(args, &secret);
    }
    print(args, &secret_path, &path, &secret)
}

/// Prints a secret. In KV version 2, the response has the keys in `data.data`, beside
/// `data.metadata`.
fn print(args: &Args, secret_path: &SecretPath, path: &str, secret: &Secret) -> Outcome {
    let inner = |name: &str| secret.data().get(name).filter(|value| !value.is_null());
    let data = if secret_path.versioned { inner("data") } else { Some(secret.data()) };

    if let Some(field) = args.field() {
        return match data {
            Some(data) if data.get(field).is_some() => show::field(args, data, field),
            // Without a key of this name, `data` means the whole secret.
            Some(_) if field == "data" || !secret_path.versioned => show::secret(args, secret),
            Some(data) => show::field(args, data, field),
            None => Err(Failure::Remote(format!("No data found at {path}"))),
        };
    }

    if args.format != Format::Table {
        return show::secret(args, secret);
    }

    if secret_path.versioned {
        print_path("Secret Path", path);
        if let Some(metadata) = inner("metadata") {
            print_members("Metadata", metadata);
            out::line("");
        }
    }
    if let Some(data) = data.filter(|data| data.is_object()) {
        print_members("Data", data);
    }
    Ok(())
}

/// Prints the names in a folder, or all paths below it.
pub(super) fn list(args: &Args, depth: Depth) -> Outcome {
    let session = Session::open(args)?;
    let path = SecretPath::find(args, &session)?.api("metadata");
    listing::print(args, &session, &path, depth)
}
