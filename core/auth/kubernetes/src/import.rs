//! Support for `operator import`: writes the records that the endpoints of this method cannot
//! create.

use sdk::{Changes, Data, Result, Sensitive, View};

use crate::{
    account::Account,
    api::Api,
    cluster::Cluster,
    config::{CONFIG, Config},
    login::Session,
};

/// Stores the parameters of `config` like that endpoint. It does not need the files of a pod, because
/// an import may run on another machine than the server.
pub fn configure(view: &dyn View, parameters: Data) -> Result<()> {
    let cluster = Cluster::checked(Changes::<Config>::from(parameters).apply(None)?)?;
    // Creating a client validates `kubernetes_ca_cert`.
    let mut offline = cluster.config.clone();
    offline.disable_local_ca_jwt = true;
    Api::new(String::new(), &offline, &mut watched::Files::default())?;
    CONFIG.put(view, &cluster.config)
}

/// Returns the data with which the token of a service account can be renewed.
pub fn session(role: &str, namespace: &str, name: &str, uid: &str) -> Result<Data> {
    let account = Account { namespace: namespace.into(), name: name.into(), uid: uid.into() };
    let role = role.to_lowercase();
    sdk::session_data(&Session { role, jwt: Sensitive::default(), imported: Some(account) })
}
