//! Compares AppRole logins with those of a peer, and measures what groups add to a read.

use std::{path::Path, time::Duration};

use bench::{
    Args, Error, Result,
    target::{request, secret},
};
use serde_json::{Value, json};

use crate::{
    VALUE,
    cluster::Cluster,
    comparison::{Pair, print_head, print_row, turn},
};

/// Number of groups of the entity. Each group has a policy of its own.
const GROUPS: usize = 20;
const SECRET: &str = "/v1/kv/data/shared";

/// A cluster, and the requests that are measured on it.
struct Prepared {
    cluster: Cluster,
    login: Vec<u8>,
    /// A read with a token that has one policy and no entity.
    plain_read: Vec<u8>,
    /// A read with a token that has its policies from the groups of its entity.
    group_read: Vec<u8>,
}

/// Measures both programs on one node, and prints one table.
pub(crate) async fn run(args: &Args) -> Result<()> {
    let duration = crate::duration(args)?;
    let own = Prepared::start(Path::new(args.required("binary")?)).await?;
    let peer = Prepared::start(Path::new(args.required("peer")?)).await?;
    let (mut logins, mut reads, mut shares) = (Vec::<Pair>::new(), Vec::new(), Vec::new());
    for _ in 0..args.number("rounds", 3)? {
        let (own, peer) = (own.rates(duration).await?, peer.rates(duration).await?);
        logins.push([own, peer].map(|[login, _, _]| login));
        reads.push([own, peer].map(|[_, _, group]| group));
        shares.push([own, peer].map(|[_, plain, group]| group / plain));
    }
    print_head()?;
    print_row(1, "AppRole logins per second", 0, &logins)?;
    print_row(1, &format!("reads per second with an entity in {GROUPS} groups"), 0, &reads)?;
    print_row(1, "the same, as a share of reads without an entity", 2, &shares)
}

impl Prepared {
    async fn start(binary: &Path) -> Result<Self> {
        let cluster = Cluster::start_any_server(binary, 1).await?;
        cluster.write(SECRET, &secret(VALUE)).await?;
        cluster.write("/v1/sys/auth/approle", r#"{"type": "approle"}"#).await?;
        let credentials = create_role(&cluster).await?;
        let logged_in = post(&cluster, "auth/approle/login", &credentials).await?;
        create_groups(&cluster, &text(&logged_in, "/auth/entity_id")?).await?;
        let plain = post(&cluster, "auth/token/create", &json!({"policies": ["team-0"]})).await?;
        let read =
            |reply| text(reply, "/auth/client_token").map(|it| request("GET", SECRET, &it, ""));
        let (plain_read, group_read) = (read(&plain)?, read(&logged_in)?);
        let login = request("POST", "/v1/auth/approle/login", "", &credentials.to_string());
        Ok(Self { cluster, login, plain_read, group_read })
    }

    /// Returns the rates of logins, of plain reads, and of reads with groups.
    async fn rates(&self, duration: Duration) -> Result<[f64; 3]> {
        let rate = async |request: &[u8]| {
            turn(&self.cluster, vec![request.to_vec()], duration).await.map(|it| it.per_second)
        };
        let (plain, group) = (rate(&self.plain_read).await?, rate(&self.group_read).await?);
        Ok([rate(&self.login).await?, plain, group])
    }
}

/// Creates a role, and returns the body of its login.
async fn create_role(cluster: &Cluster) -> Result<Value> {
    cluster.write("/v1/auth/approle/role/app", r#"{"token_ttl": "1h"}"#).await?;
    cluster.write("/v1/auth/approle/role/app/role-id", r#"{"role_id": "app"}"#).await?;
    let created = post(cluster, "auth/approle/role/app/secret-id", &json!({})).await?;
    Ok(json!({"role_id": "app", "secret_id": text(&created, "/data/secret_id")?}))
}

async fn create_groups(cluster: &Cluster, entity: &str) -> Result<()> {
    for number in 0..GROUPS {
        let name = format!("team-{number}");
        let rules = ["shared", &format!("{name}/*")]
            .map(|path| format!("path \"kv/data/{path}\" {{ capabilities = [\"read\"] }}\n"));
        let policy = json!({"policy": rules.concat()}).to_string();
        cluster.write(&format!("/v1/sys/policies/acl/{name}"), &policy).await?;
        let group = json!({"name": name, "policies": [name], "member_entity_ids": [entity]});
        cluster.write("/v1/identity/group", &group.to_string()).await?;
    }
    Ok(())
}

async fn post(cluster: &Cluster, path: &str, body: &Value) -> Result<Value> {
    cluster.active()?.json("POST", &format!("/v1/{path}"), &cluster.token, &body.to_string()).await
}

pub(crate) fn text(reply: &Value, pointer: &str) -> Result<String> {
    let text = reply.pointer(pointer).and_then(Value::as_str).map(str::to_owned);
    text.ok_or_else(|| Error::Unexpected(format!("a response has no text at {pointer}")))
}
