//! The [`Backend`] of a mount that an external plugin serves.

mod failures;
mod requests;
pub(crate) mod responses;
mod running;

use std::{
    future::ready,
    hash::{DefaultHasher, Hasher},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use logical::{
    Backend, BackgroundCall, Call, Code, Data, EndpointInfo, Error, Late, LateSecret, LeaseCall,
    LeaseTerms, Login, LoginAttempt, LoginRenewal, LoginTerms, MountInfo, Operation, PathAuth,
    PluginBackend, PluginHost, PluginMount, PluginState, Response, Result, WriteTarget,
};
use serde_json::Value;

use self::{
    failures::{ErrorForm, UNSUPPORTED_OPERATION, USER_ERROR},
    responses::{StoredLogin, StoredSecret, from_stored, to_stored},
    running::InstanceManager,
};
use crate::{
    instance::Instance,
    messages::{self, Answer, Existence, duration},
    shared_state::SharedState,
};

/// Maximum number of queues for the revocations of one mount.
const LEASE_QUEUES_MAX: u64 = 8;

const HANDLE_REQUEST: &str = "pb.Backend/HandleRequest";

/// Folder in which Vault's SDK stores the write-ahead log of a plugin.
const WRITE_AHEAD_LOG: &str = "wal/";

/// The backend of one mount. It translates each call of the node into a gRPC call of the plugin.
pub(crate) struct ExternalBackend {
    manager: InstanceManager,
}

/// Key of a plugin's answer to the renewal of a token, in the memo of the request.
#[derive(PartialEq)]
struct RenewalKey;

impl ExternalBackend {
    pub(crate) fn new(
        shared: Arc<SharedState>,
        mount: PluginMount,
        host: Arc<dyn PluginHost>,
    ) -> Self {
        Self { manager: InstanceManager::new(shared, mount, host) }
    }

    /// Returns the message for a request. Plugins expect the namespace in the path of their mount.
    fn message(&self, mut request: messages::Request) -> messages::Call {
        request.mount_point.insert_str(0, &self.manager.host.namespace_path());
        messages::Call { request: Some(request) }
    }

    async fn send(&self, instance: &Instance, request: messages::Request) -> Result<Answer> {
        instance.call(HANDLE_REQUEST, &self.message(request)).await
    }

    /// Sends a request that may safely reach the plugin twice, such as a renewal or a revocation.
    async fn send_repeatable(&self, request: messages::Request) -> Result<messages::Response> {
        let instance = self.manager.instance().await?;
        let answer = self.send(&instance, request).await.map_err(unconfirmed_as_upstream)?;
        Ok(failures::check(answer, ErrorForm::Listed)?.unwrap_or_default())
    }

    /// Sends Vault's operation `rollback`. The plugin then does its periodic work, and undoes the
    /// unfinished work in its write-ahead log. A plugin need not support this operation.
    async fn roll_back(&self, mount: &MountInfo, data: &Data) -> Result<()> {
        let request = requests::new("rollback", mount, "", data)?;
        let answer = self.send(&*self.manager.instance().await?, request).await?;
        if answer.error.as_ref().is_some_and(|it| it.kind == UNSUPPORTED_OPERATION) {
            return Ok(());
        }
        failures::check(answer, ErrorForm::Plain).map(drop)
    }
}

/// Converts the answer to a client's request. `is_unauthenticated` tells whether the path of the
/// request needs no token.
fn client_response(answer: Answer, call: &Call<'_>, is_unauthenticated: bool) -> Result<Response> {
    let form = if is_unauthenticated { ErrorForm::Plain } else { ErrorForm::Listed };
    let Some(response) = failures::check_for_client(answer, form)? else {
        return Ok(Response::none());
    };

    responses::for_client(response, call, is_unauthenticated)
        .map_err(|cause| crate::link::unusable(&call.mount.kind, &cause))
}

/// Turns "the request may have taken effect" into an ordinary failure of another system.
fn unconfirmed_as_upstream(error: Error) -> Error {
    if error.code == Code::Unconfirmed { Error { code: Code::Upstream, ..error } } else { error }
}

#[async_trait]
impl Backend for ExternalBackend {
    fn endpoint(&self, path: &str, _: Operation) -> EndpointInfo {
        // Only a started plugin tells which paths are special. Until then, each path needs `sudo`.
        let auth = self.manager.paths.load().as_ref().map_or(PathAuth::Sudo, |it| it.auth(path));
        EndpointInfo { auth, is_external: true, ..EndpointInfo::default() }
    }

    fn as_plugin(&self) -> Option<&dyn PluginBackend> {
        Some(self)
    }

    fn plugin_states(&self) -> Vec<PluginState> {
        vec![self.manager.state()]
    }

    async fn exists(&self, target: WriteTarget<'_>) -> Result<Option<bool>> {
        let instance = self.manager.instance().await?;
        let mount = self.manager.host.facts()?.mount;

        let mut request = requests::new("update", &mount, target.path, target.data)?;
        if let Some(sent) = target.request {
            let is_unauthenticated = instance.paths.auth(target.path) == PathAuth::None;
            request = requests::of_client(request, sent, &mount, target.caller, is_unauthenticated);
        }

        let call = self.message(request);
        let answer = instance.call("pb.Backend/HandleExistenceCheck", &call).await;
        let unanswered =
            |error| Error::unavailable("the plugin does not answer; retry the request", error);
        let Existence { is_checked, exists, error } = answer.map_err(unanswered)?;

        let Some(failure) = error else { return Ok(is_checked.then_some(exists)) };
        let blames_client = failure.kind == USER_ERROR;
        match failures::convert(&failure, blames_client, ErrorForm::Plain) {
            // `None` means that the path has no existence check. The client gets this error later
            // from the plugin's handler, after the request is authorized.
            Error { code: Code::UnsupportedPath, .. } => Ok(None),
            error => Err(error),
        }
    }

    fn has_login_roles(&self) -> bool {
        true
    }

    async fn login_role(&self, login: LoginAttempt<'_>) -> Result<Option<String>> {
        let mount = self.manager.host.facts()?.mount;
        let request = requests::new("resolve-role", &mount, login.path, login.data)?;
        // After an error, the login has no role. The login request that follows reports its own
        // errors.
        let Ok(response) = self.send_repeatable(requests::from_peer(request, login.peer)).await
        else {
            return Ok(None);
        };
        let data = responses::object(&response.data).ok().flatten();
        Ok(data.and_then(|data| Some(data.get("role")?.as_str()?.to_lowercase())))
    }

    async fn handle(&self, call: Call<'_>) -> Result<Response> {
        let instance = self.manager.instance().await?;
        let is_unauthenticated = instance.paths.auth(call.path) == PathAuth::None;
        let request =
            requests::new(call.operation.name(), call.mount, call.path, &call.request.data)?;
        let request =
            requests::of_client(request, call.request, call.mount, call.caller, is_unauthenticated);
        let message = self.message(request);

        // A secret that the plugin creates after the timeout reaches no client. The node waits for
        // the late answer in the memo, and revokes that secret.
        let memo = call.memo;
        let on_timeout = |late: Late<Answer>| {
            let secret = async move { responses::secret(&late.await?) };
            memo.set_late::<LateSecret>(Box::pin(secret));
        };
        let answer = instance.link.ask_for_secret(HANDLE_REQUEST, message, on_timeout).await;
        let answer = answer.map_err(|it| it.into_error(&instance.link.launch.program.name))?;

        let secret = responses::secret(&answer);
        let result = client_response(answer, &call, is_unauthenticated);
        if let Err(error) = &result {
            instance.link.process.log().note_denial(&error.to_string());
        }

        // A client gets no lease with an error, so the node must revoke this secret in the same
        // way.
        if result.is_err() && !matches!(secret, Ok(None)) {
            memo.set_late::<LateSecret>(Box::pin(ready(secret)));
        }
        result
    }

    async fn renew(&self, call: LeaseCall<'_>, increment: Duration) -> Result<LeaseTerms> {
        let mut stored: StoredSecret = from_stored(call.internal)?;
        let response =
            self.send_repeatable(requests::of_lease("renew", &call, &stored, increment)?).await?;

        let added = responses::common_parts(&response).map_err(Error::internal)?;
        if let Some(data) = &added.data {
            stored.data.clone_from(data);
        }
        let secret = response.secret.ok_or_else(|| Error::invalid("lease is not renewable"))?;
        stored.internal = responses::object(&secret.internal_data).map_err(Error::internal)?;

        let lease = secret.lease.unwrap_or_default();
        // As in Vault, the increment takes precedence over the TTL of the plugin.
        let ttl = if increment.is_zero() { duration(lease.ttl) } else { increment };
        // A plugin that returns the TTL which it was sent repeats the last increment.
        stored.ttl = ttl.as_secs();

        Ok(LeaseTerms {
            ttl,
            max_ttl: duration(lease.max_ttl),
            renewable: lease.renewable,
            internal: Some(to_stored(&stored)),
            response: Some(Box::new(added)),
        })
    }

    async fn renew_login(&self, call: LoginRenewal<'_>) -> Result<LoginTerms> {
        // A conflict reruns the renewal, which then reuses the plugin's first answer.
        if let Some(terms) = call.memo.get(&RenewalKey) {
            return Ok(terms);
        }

        let stored: StoredLogin = from_stored(call.internal)?;
        let auth = self.send_repeatable(requests::of_token(&call, &stored)?).await?.auth;
        let auth = auth.ok_or_else(|| Error::invalid("the auth method has refused the renewal"))?;
        let login = responses::login(auth).map_err(Error::internal)?;

        let internal = Some(to_stored(&StoredLogin::new(&login, stored.issued)));
        // Most plugins return the groups that they were sent, which a later login may have changed.
        let groups = Some(login.groups).filter(|groups| groups != call.groups);
        let Login { ttl, max_ttl, period, .. } = login;
        let terms = LoginTerms { ttl, max_ttl, period, groups, internal, ..LoginTerms::default() };
        call.memo.insert(RenewalKey, terms.clone());
        Ok(terms)
    }

    async fn revoke(&self, call: LeaseCall<'_>) -> Result<()> {
        let stored: StoredSecret = from_stored(call.internal)?;
        let revoked = self
            .send_repeatable(requests::of_lease("revoke", &call, &stored, Duration::ZERO)?)
            .await;
        revoked.map(drop).map_err(|error| Error { code: Code::Upstream, ..error })
    }

    /// Spreads the revocations over several queues, by a hash of the lease's path. A plugin does
    /// not reveal which system it calls, but that usually depends on the role in the path.
    fn lease_destination(&self, path: &str, _: &Data) -> String {
        let mut hasher = DefaultHasher::new();
        hasher.write(path.as_bytes());
        (hasher.finish() % LEASE_QUEUES_MAX).to_string()
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        if !call.is_primary {
            return Ok(());
        }
        // A local mount also gets here on a performance secondary. Replication changes the plugin
        // catalog there without a request, so the program is looked up again.
        self.manager.outdate();
        self.roll_back(call.mount, &Data::new()).await
    }

    async fn close(&self) {
        self.manager.close();
    }
}

#[async_trait]
impl PluginBackend for ExternalBackend {
    async fn ready(&self) -> Result<()> {
        self.manager.instance().await.map(drop)
    }

    async fn reload(&self) -> Result<()> {
        self.manager.retire().await;
        self.ready().await
    }

    async fn has_unfinished_work(&self) -> Result<bool> {
        Ok(!self.manager.host.list(WRITE_AHEAD_LOG, "", 1).await?.keys.is_empty())
    }

    async fn roll_back_all(&self, mount: &MountInfo) -> Result<()> {
        // Without this parameter, the SDK skips the entries of the last ten minutes.
        let data = Data::from_iter([("immediate".to_owned(), Value::Bool(true))]);
        self.roll_back(mount, &data).await
    }

    async fn openapi(&self) -> Result<Arc<Data>> {
        let instance = self.manager.instance().await?;
        let mount = self.manager.host.facts()?.mount;

        let describe = || async {
            let data =
                Data::from_iter([("requestResponsePrefix".to_owned(), mount.kind.clone().into())]);
            let help = self.send_repeatable(requests::new("help", &mount, "", &data)?).await?;
            let data = responses::object(&help.data).map_err(Error::internal)?;
            match data.and_then(|mut data| data.remove("openapi")) {
                Some(Value::Object(document)) => Ok::<_, Error>(Arc::new(document)),
                _ => Ok(Arc::default()),
            }
        };
        instance.openapi.get_or_try_init(describe).await.cloned()
    }
}
