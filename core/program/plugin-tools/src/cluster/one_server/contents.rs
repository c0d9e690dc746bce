//! The data of the case `R01`: secrets, a policy, a login and a namespace.
//!
//! After the snapshot, the case changes each of them. A restore leaves alone what the listings of a
//! storage omit, so unchanged data would not show that the snapshot lacks it.

use client::{ApiRequest, Client, Reply, StatusCode, Token};
use serde_json::{Value, json};

use self::Size::{Absent, Large, Small};
use crate::error::{Error, Result};

const POLICY_PATH: &str = "sys/policies/acl/app";
const POLICY: &str = "path \"plain/small\" { capabilities = [\"read\"] }";
const ROLE_PATH: &str = "auth/approle/role/app";
/// Folders whose listings must be the same after the restore.
const LISTED: [&str; 3] = ["sys/policies/acl/", "sys/namespaces/", "auth/approle/role/"];
/// Maximum number of requests of one `operator verify`.
const VERIFY_PAGES_MAX: usize = 100;

/// The secrets of each mount in the order of their names, with their sizes in each [`Stage`].
const SECRETS: [(&str, [Size; 3]); 6] = [
    ("deleted", [Small, Absent, Small]),
    ("folder/nested", [Absent, Small, Absent]),
    ("grown", [Small, Large, Small]),
    ("large", [Large, Large, Absent]),
    ("shrunk", [Large, Small, Large]),
    ("small", [Small, Small, Small]),
];

/// The mounts with secrets. Only version 1 overwrites the storage entry of a secret, so it gets the
/// largest values. `Nodes::prepare` has mounted `kv/`.
const MOUNTS: [Mount; 3] = [
    Mount { data: "plain/", names: "plain/", divisor: 1 },
    Mount { data: "kv/data/", names: "kv/metadata/", divisor: 16 },
    Mount { data: "team/plain/", names: "team/plain/", divisor: 16 },
];

/// A state of the data.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Stage {
    First,
    /// The state at the kill, and in the snapshot.
    Saved,
    /// The state that the restore replaces.
    Changed,
}

#[derive(Clone, Copy)]
enum Size {
    Absent,
    Small,
    Large,
}

/// A mount of the KV secrets engine.
struct Mount {
    /// Path below which secrets are read and written.
    data: &'static str,
    /// Path below which secrets are listed and deleted.
    names: &'static str,
    /// Number by which the size of a large secret is divided.
    divisor: usize,
}

/// The data on the server, and the clients that read it.
pub(super) struct Contents {
    root: Client,
    /// Client with the token of the login.
    app: Client,
    /// Body of the login request.
    credentials: Value,
    /// The names in the folders of [`LISTED`], in the stage `Saved`.
    listings: Vec<Vec<String>>,
    large_bytes: usize,
}

impl Contents {
    /// Writes the data up to the stage `Saved`, and compares it.
    pub(super) async fn create(root: Client, large_bytes: usize) -> Result<Self> {
        write(&root, "sys/mounts/plain", json!({"type": "kv"})).await?;
        write(&root, "sys/namespaces/team", json!({})).await?;
        write(&root, "team/sys/mounts/plain", json!({"type": "kv"})).await?;

        write(&root, POLICY_PATH, json!({"policy": POLICY})).await?;
        write(&root, "sys/auth/approle", json!({"type": "approle"})).await?;
        write(&root, ROLE_PATH, json!({"token_policies": "app"})).await?;
        let issued = write(&root, &format!("{ROLE_PATH}/secret-id"), json!({})).await?;
        let credentials = json!({
            "role_id": read(&root, &format!("{ROLE_PATH}/role-id"), "/role_id").await?,
            "secret_id": issued.data().and_then(|data| data.get("secret_id")),
        });
        let app = log_in(&root, &credentials).await?;

        let mut listings = Vec::new();
        for folder in LISTED {
            listings.push(list(&root, folder).await?);
        }

        let contents = Self { root, app, credentials, listings, large_bytes };
        contents.write_secrets(Stage::First).await?;
        contents.write_secrets(Stage::Saved).await?;
        contents.compare(Stage::Saved).await?;
        Ok(contents)
    }

    /// Changes the data to the stage `Changed`, and compares it.
    pub(super) async fn change(&self) -> Result<()> {
        self.write_secrets(Stage::Changed).await?;
        write(&self.app, "auth/token/revoke-self", json!({})).await?;
        delete(&self.root, ROLE_PATH).await?;
        delete(&self.root, POLICY_PATH).await?;
        write(&self.root, "sys/policies/acl/later", json!({"policy": POLICY})).await?;
        write(&self.root, "sys/namespaces/later", json!({})).await?;

        self.compare(Stage::Changed).await
    }

    /// Fails unless the server has exactly the data of a stage.
    pub(super) async fn compare(&self, stage: Stage) -> Result<()> {
        for mount in &MOUNTS {
            self.compare_secrets(mount, stage).await?;
        }
        if stage == Stage::Changed {
            return ensure_denied(&self.app, "auth/token/lookup-self").await;
        }

        if read(&self.root, POLICY_PATH, "/policy").await? != Some(POLICY.into()) {
            return Err(Error::new("the policy \"app\" is missing or wrong"));
        }
        for (folder, wanted) in LISTED.into_iter().zip(&self.listings) {
            compare_listing(&self.root, folder, wanted).await?;
        }

        // The old token and a new login have exactly the rights of the policy.
        for app in [&self.app, &log_in(&self.root, &self.credentials).await?] {
            let allowed = read(app, "plain/small", "").await;
            allowed.map_err(|error| Error::new(format!("the token of a login {error}")))?;
            ensure_denied(app, "plain/grown").await?;
        }
        Ok(())
    }

    /// Lets the server decrypt all its entries, as `operator verify` does.
    pub(super) async fn verify(&self) -> Result<()> {
        let mut after = String::new();
        for _ in 0..VERIFY_PAGES_MAX {
            let request = ApiRequest::get("sys/verify").query("after", &after);
            let reply = self.root.send(&request).await.and_then(Reply::check);
            let reply = reply.map_err(|error| failed("read", "sys/verify", &error))?;

            let field = |pointer| reply.data().and_then(|data| data.pointer(pointer));
            if let Some(entry) = field("/damaged/0") {
                return Err(Error::new(format!("the server reports a corrupt entry: {entry}")));
            }
            field("/next").and_then(Value::as_str).unwrap_or_default().clone_into(&mut after);
            if after.is_empty() {
                return Ok(());
            }
        }
        Err(Error::new(format!("the check has not ended after {VERIFY_PAGES_MAX} requests")))
    }

    async fn write_secrets(&self, stage: Stage) -> Result<()> {
        for mount in &MOUNTS {
            for (name, sizes) in SECRETS {
                let Some(secret) = self.secret(mount, name, sizes, stage) else {
                    delete(&self.root, &format!("{}{name}", mount.names)).await?;
                    continue;
                };
                // Version 1 stores this body as it is, so a read returns `data` in both versions.
                write(&self.root, &format!("{}{name}", mount.data), json!({"data": secret}))
                    .await?;
            }
        }
        Ok(())
    }

    async fn compare_secrets(&self, mount: &Mount, stage: Stage) -> Result<()> {
        let mut names = Vec::new();
        for (name, sizes) in SECRETS {
            let path = format!("{}{name}", mount.data);
            let wanted = self.secret(mount, name, sizes, stage);
            let problem = match (read(&self.root, &path, "/data").await?, &wanted) {
                (None, Some(_)) => Some("is missing"),
                (Some(_), None) => Some("exists, although it was deleted"),
                (found, _) => (found != wanted).then_some("has an outdated or wrong value"),
            };
            if let Some(problem) = problem {
                return Err(Error::new(format!("the secret {path} {problem}")));
            }

            let listed = name.split_inclusive('/').next().filter(|_| wanted.is_some());
            names.extend(listed.map(str::to_owned));
        }
        compare_listing(&self.root, mount.names, &names).await
    }

    /// Returns the value of a secret in a stage, or `None` if it does not exist then.
    fn secret(&self, mount: &Mount, name: &str, sizes: [Size; 3], stage: Stage) -> Option<Value> {
        let number = stage as usize;
        let bytes = match sizes.get(number)? {
            Absent => return None,
            Small => 0,
            Large => self.large_bytes / mount.divisor,
        };
        Some(json!({"name": name, "stage": number, "filler": "x".repeat(bytes)}))
    }
}

/// Logs in with AppRole, and returns a client with the new token.
async fn log_in(root: &Client, credentials: &Value) -> Result<Client> {
    let reply = write(&root.with_token(None), "auth/approle/login", credentials.clone()).await?;
    let token = reply.member("auth").and_then(|auth| auth.get("client_token")?.as_str());
    Ok(root.with_token(token.and_then(Token::parse)))
}

async fn compare_listing(client: &Client, folder: &str, wanted: &[String]) -> Result<()> {
    let names = list(client, folder).await?;
    if names == wanted {
        return Ok(());
    }
    Err(Error::new(format!("the listing of {folder} is {names:?}, want {wanted:?}")))
}

async fn ensure_denied(client: &Client, path: &str) -> Result<()> {
    match client.read(path).await {
        Err(error) if error.status() == Some(StatusCode::FORBIDDEN) => Ok(()),
        Err(error) => Err(failed("read", path, &error)),
        Ok(_) => Err(Error::new(format!("a token may read {path}, although it lacks the right"))),
    }
}

/// Returns the part of a response's data at a JSON pointer, or `None` if the path has no data.
async fn read(client: &Client, path: &str, pointer: &str) -> Result<Option<Value>> {
    let reply = client.read(path).await.map_err(|error| failed("read", path, &error))?;
    Ok(reply.and_then(|reply| reply.data()?.pointer(pointer).cloned()))
}

async fn list(client: &Client, folder: &str) -> Result<Vec<String>> {
    client.list(folder).await.map_err(|error| failed("list", folder, &error))
}

async fn write(client: &Client, path: &str, body: Value) -> Result<Reply> {
    client.write(path, &body).await.map_err(|error| failed("write", path, &error))
}

async fn delete(client: &Client, path: &str) -> Result<()> {
    client.delete(path).await.map(drop).map_err(|error| failed("delete", path, &error))
}

fn failed(action: &str, path: &str, error: &client::Error) -> Error {
    Error::new(format!("cannot {action} {path}: {}", error.summary()))
}
