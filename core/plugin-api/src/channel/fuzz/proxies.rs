//! The fuzzer's calls of the real proxies. The script plays the other side, so these calls test how
//! the proxies parse arbitrary answers.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use super::stub::{self, Stub};
use crate::{
    Bytes, ClusteredStorage, Op, Result, Secret, Settings, Transport,
    channel::{
        Channel, PROVIDER, RemoteProvider, clustered::RemoteCluster, remote::Remote,
        transport::RemoteTransport,
    },
};

/// Calls a method of an object of the script. Any error is a valid result.
pub(super) async fn call(channel: &'static Channel, object: Remote, method: String) {
    let _result = match method.as_str() {
        _ if object.number == PROVIDER => {
            // `RemoteProvider` creates its own proxy for this object and releases it. Dropping
            // `object` would release it a second time.
            std::mem::forget(object);
            call_provider(RemoteProvider::new(channel, Arc::new(Stub)), &method).await
        }
        "generate_key" | "start" | "connect" => {
            call_transport(RemoteTransport { object, address: String::new() }, &method).await
        }
        _ => {
            let cluster = RemoteCluster::new(Arc::new(object), stub::node(), Arc::new(Stub));
            let result = call_cluster(&cluster, &method).await;

            // `problem` reports failed immediate calls, so it runs after each method.
            cluster.problem();
            result
        }
    };
}

/// Returns a deadline that never passes during an input.
fn op() -> Op {
    Op::within(Duration::from_secs(3600))
}

async fn call_provider(provider: RemoteProvider, method: &str) -> Result<()> {
    let settings = Settings::new(BTreeMap::new());

    match method {
        "inspect" => provider.inspect(settings).map(drop),
        "account" => provider.account(settings).map(drop),
        "open_existing" => provider.open_existing(op(), settings).await.map(drop),
        _ => provider.open_clustered(settings, Arc::new(Stub)).await.map(drop),
    }
}

async fn call_transport(transport: RemoteTransport, method: &str) -> Result<()> {
    match method {
        "generate_key" => transport.generate_key().map(drop),
        "start" => transport.start(&Secret::new(vec![1]), Arc::new(Stub)).map(drop),
        _ => stub::echo(transport.connect(op(), "a:1", &"ab".to_owned()).await?).await,
    }
}

/// Calls a method of a cluster. `bootstrap` stands for all methods that return nothing.
async fn call_cluster(cluster: &RemoteCluster, method: &str) -> Result<()> {
    match method {
        "membership" => _ = cluster.membership(),
        "has_split_brain" => _ = cluster.has_split_brain(),
        "progress" => _ = cluster.progress(),
        "witnesses" => _ = cluster.witnesses(),
        "restart_alone" => cluster.restart_alone()?,
        "set_witness" => cluster.set_witness(true),
        "set_description" => cluster.set_description(Arc::new(Bytes::new)),
        "members" => _ = cluster.members(op()).await?,
        "take_over" => _ = cluster.take_over(op(), true).await?,
        "preview_take_over" => _ = cluster.preview_take_over(op()).await?,
        "probe" => _ = cluster.probe(op(), "a").await?,
        "export" => stub::read_all(cluster.export(op()).await?).await?,
        "import" => cluster.import(op(), Box::new(Stub)).await?,
        _ => cluster.bootstrap(op()).await?,
    }
    Ok(())
}
