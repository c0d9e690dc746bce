//! The [`Backend`] of an engine: finds the endpoint of a request and calls its handler.

use std::{any::Any, sync::Arc, time::Duration};

use async_trait::async_trait;
use logical::{
    Backend, BackendDescription, BackgroundCall, Call, Code, Data, EndpointInfo, Error, LeaseCall,
    LeaseTerms, LoginAttempt, LoginRenewal, LoginTerms, Operation, PathAuth, Pattern, Response,
    Result, WriteTarget, Writes,
};
use parking_lot::Mutex;
use policy::Grant;

use crate::{
    Context, Endpoint, Engine, Routes,
    params::{
        InvalidParameter, Values,
        declared::{Given, Undeclared},
    },
    slow::Queue,
};

/// The routes of each type of engine that was mounted. All its mounts share them.
static ROUTES: Mutex<Vec<&'static (dyn Any + Send + Sync)>> = Mutex::new(Vec::new());

/// Returns the backend for one mount of an engine.
pub fn backend<E: Engine>(engine: E) -> Arc<dyn Backend> {
    Arc::new(Mounted { engine, routes: routes_of::<E>(), queue: Queue::new() })
}

/// Returns the routes of an engine, and builds them at the first call.
pub(crate) fn routes_of<E: Engine>() -> &'static Routes<E> {
    let mut known = ROUTES.lock();
    if let Some(routes) = known.iter().find_map(|&routes| routes.downcast_ref::<Routes<E>>()) {
        return routes;
    }

    let routes: &'static Routes<E> = Box::leak(Box::new(Routes::of_engine()));
    known.push(routes);
    routes
}

/// One mount of an engine.
struct Mounted<E: 'static> {
    engine: E,
    routes: &'static Routes<E>,
    /// The limits for the slow work of this mount's handlers.
    queue: Queue,
}

impl<E: Engine> Mounted<E> {
    fn endpoints(&self) -> impl Iterator<Item = &'static Endpoint<E>> {
        self.routes.endpoints.iter().filter(|endpoint| (endpoint.is_enabled)(&self.engine))
    }

    /// Returns the first endpoint that handles a path, and its matching pattern.
    fn find(&self, path: &str) -> Option<(&'static Endpoint<E>, Pattern)> {
        self.endpoints().find_map(|endpoint| {
            let pattern = endpoint.patterns.iter().find(|it| it.matches(path, |_, _| ()))?;
            Some((endpoint, *pattern))
        })
    }

    /// Returns the grant of a call whose object has several names, such as a name and an ID. With
    /// this grant, the rules for the other names also apply their parameter constraints and
    /// wrapping limits.
    fn grant_for_other_names(&self, call: &Call<'_>) -> Grant {
        let info = Backend::endpoint(self, call.path, call.operation);
        let wrap_ttl = call.request.wrap.as_ref().map(|wrap| wrap.ttl);
        let data = &call.request.data;
        let selectors = E::selectors(call.path, data);
        call.grant.with_restrictions(&call.mount.path, data, selectors, &info, wrap_ttl)
    }

    /// Fails for the parameters that a handler does not declare, unless it uses them, or the client
    /// only writes back what it has read.
    async fn check_suspects(
        &self,
        given: &Given<'_, E>,
        names: &[&str],
        values: &Values<'_>,
    ) -> Result<()> {
        let context = Context::new(given.call, given.call.memo, &self.queue);
        if let Some(uses_all) = &given.route.uses_all_if
            && uses_all(&self.engine, context, values).await?
        {
            return Ok(());
        }

        let shown = match self.read_target(given).await {
            // Some endpoints report a missing object in this way.
            Err(error) if matches!(error.code, Code::InvalidRequest | Code::NotFound) => None,
            shown => shown?,
        };
        given.check_written_back(names, &shown.unwrap_or_default())
    }

    /// Returns what a read of a write's path shows, if the read has no effect of its own. A caller who
    /// may not read gets nothing, because the comparison would confirm guesses.
    async fn read_target(&self, given: &Given<'_, E>) -> Result<Option<Data>> {
        let Given { endpoint, route, pattern, call } = *given;
        let read = given.read().filter(|_| call.grant.may_read());
        let read = read.filter(|it| it.writes == Writes::Nothing && it.handler != route.handler);
        let Some(read) = read else { return Ok(None) };

        let no_parameters = Data::new();
        let values = Values::convert(&endpoint.info, &no_parameters, pattern, call.path)?;
        let call = Call { operation: Operation::Read, ..call };
        let context = Context::new(call, call.memo, &self.queue);

        let mut response = (read.handle)(&self.engine, context, &values).await?;
        read.hide_sensitive(&mut response)?;
        response.decode()?;
        Ok(response.data)
    }
}

#[async_trait]
impl<E: Engine> Backend for Mounted<E> {
    fn endpoint(&self, path: &str, operation: Operation) -> EndpointInfo {
        let (endpoint, pattern) = self.find(path).unzip();
        let mut info = endpoint.map(|endpoint| endpoint.info).unwrap_or_default();

        let route = endpoint.and_then(|endpoint| endpoint.route(operation));
        info.writes = route.map_or(Writes::Nothing, |route| route.writes);
        if let Some((endpoint, pattern)) = endpoint.zip(pattern) {
            info.fields = endpoint.fields(pattern, operation);
        }
        info.is_patch = operation == Operation::Patch;
        info.consequences = route.map(|route| &route.consequences).unwrap_or_default();
        // Unless the slash is kept, policies must expect that `a/` leads to the object `a`.
        info.keeps_final_slash =
            route.is_none() || (E::HAS_FOLDERS && pattern.is_some_and(|it| it.0.ends_with('*')));
        info.has_kv_routes = E::HAS_KV_ROUTES;
        if E::needs_sudo(path, operation) {
            info.auth = PathAuth::Sudo;
        }
        info
    }

    fn describe(&self) -> BackendDescription {
        let shown = self.endpoints().filter(|endpoint| !endpoint.is_hidden);
        let endpoints = shown
            .flat_map(|endpoint| endpoint.patterns.iter().map(|it| endpoint.describe(*it)))
            .collect();
        BackendDescription { help: E::HELP, endpoints }
    }

    fn describe_path(&self, path: &str) -> Option<logical::EndpointDescription> {
        self.endpoints().filter(|endpoint| !endpoint.is_hidden).find_map(|endpoint| {
            let pattern = endpoint.patterns.iter().find(|it| it.matches(path, |_, _| ()))?;
            Some(endpoint.describe(*pattern))
        })
    }

    fn plugin_states(&self) -> Vec<logical::PluginState> {
        self.engine.plugin_states()
    }

    async fn dependencies(
        &self,
        view: &dyn logical::View,
        mount: &logical::MountInfo,
    ) -> Result<Vec<logical::Dependency>> {
        self.engine.dependencies(view, mount).await
    }

    fn twins(&self, path: &str, parameters: &Data) -> Vec<logical::Twin> {
        match self.find(path) {
            Some((endpoint, pattern)) => endpoint.twins_of(Some(pattern), path, parameters),
            // A name that a list returns may have no endpoint of its own, but still has twins.
            None => self.endpoints().flat_map(|it| it.twins_of(None, path, parameters)).collect(),
        }
    }

    fn survivors_below(&self, prefix: &str) -> Vec<&'static str> {
        self.endpoints().filter_map(|endpoint| endpoint.survivor_below(prefix)).collect()
    }

    fn survivor_of_lease(&self, internal: &Data) -> Option<&'static str> {
        self.routes.lease_kind(internal).ok()?.survivor
    }

    fn login_owner<'d>(&self, internal: &'d Data) -> Option<&'d str> {
        crate::login::session_field(internal, E::LOGIN_OWNER?)
    }

    fn rotated_credentials(&self) -> &'static [logical::RotatedCredential] {
        E::ROTATED_CREDENTIALS
    }

    async fn exists(&self, target: WriteTarget<'_>) -> Result<Option<bool>> {
        let Some((endpoint, pattern)) = self.find(target.path) else { return Ok(None) };
        let Some(exists) = &endpoint.exists else { return Ok(None) };

        // Clients expect the error of an existence check without the usual prefix.
        let values = Values::convert(&endpoint.info, target.data, pattern, target.path)
            .map_err(|InvalidParameter(text)| Error::invalid(text))?;
        exists(&self.engine, target, &values).await.map(Some)
    }

    fn has_login_roles(&self) -> bool {
        E::HAS_LOGIN_ROLES
    }

    async fn login_role(&self, login: LoginAttempt<'_>) -> Result<Option<String>> {
        self.engine.login_role(login).await
    }

    async fn user_names(&self, view: &dyn logical::View, name: &str) -> Result<Vec<String>> {
        self.engine.user_names(view, name).await
    }

    async fn handle(&self, call: Call<'_>) -> Result<Response> {
        if let Some(result) = E::intercept(&call) {
            return Ok(result?.into_response());
        }

        let (endpoint, pattern) = self.find(call.path).ok_or_else(Error::unsupported_path)?;
        let route = endpoint.route(call.operation).ok_or_else(Error::unsupported_operation)?;

        // A `deny` for another name of the object must hold too. Only the engine knows those names.
        let has_other_names = call.grant.has_denials() && E::has_other_names(call.path);
        let grant = has_other_names.then(|| self.grant_for_other_names(&call));
        let call = Call { grant: grant.as_ref().unwrap_or(call.grant), ..call };
        if call.grant.has_denials() {
            E::check_other_names(call).await?;
        }

        check_body(&endpoint.info, &call)?;
        let info = EndpointInfo { is_patch: call.operation == Operation::Patch, ..endpoint.info };
        let values = Values::convert(&info, &call.request.data, pattern, call.path)?;

        let mut context = Context::new(call, call.memo, &self.queue);
        context.input = route.input;
        // Slow work for a login or a read is useless once its client has left.
        context.needs_client = route.renew_login.is_some() || route.writes == Writes::Nothing;

        // A detached call follows the commit of a request that has passed this check.
        let given = Given { endpoint, route, pattern, call };
        let suspects = if call.memo.is_detached() { Vec::new() } else { given.check()? };
        if !suspects.is_empty() {
            Box::pin(self.check_suspects(&given, &suspects, &values)).await?;
        }

        let mut response = (route.handle)(&self.engine, context, &values).await?;

        route.hide_sensitive(&mut response)?;
        if route.undeclared == Undeclared::Reported {
            response.report_ignored(&values.ignored(call.operation));
        }
        if route.revokes_nothing {
            response.warn(crate::survivors::NOT_REVOKED);
        }
        let may_revoke = E::LOGIN_OWNER.is_some() && route.renew_login.is_none();
        if may_revoke && crate::removals::has_revoked(call.view) {
            response.warn(crate::removals::WARNING);
        }
        Ok(response)
    }

    async fn renew(&self, call: LeaseCall<'_>, increment: Duration) -> Result<LeaseTerms> {
        (self.routes.lease_kind(call.internal)?.renew)(&self.engine, call, increment).await
    }

    async fn renew_login(&self, call: LoginRenewal<'_>) -> Result<LoginTerms> {
        // All logins of an auth method share one renewal function, so any of them serves.
        let mut routes = self.routes.endpoints.iter().flat_map(|endpoint| &endpoint.routes);
        let renew = routes.find_map(|route| route.renew_login);
        drop(routes);

        let renew = renew.ok_or_else(|| Error::invalid("lease is not renewable"))?;
        renew(&self.engine, Context::new(call, call.memo, &self.queue)).await
    }

    async fn revoke(&self, call: LeaseCall<'_>) -> Result<()> {
        if self.routes.leases.is_empty() {
            return Ok(());
        }
        (self.routes.lease_kind(call.internal)?.revoke)(&self.engine, call).await
    }

    fn lease_destination(&self, _: &str, internal: &Data) -> String {
        // A corrupt record gets the default queue. Its revocation then reports the error.
        let kind = self.routes.lease_kind(internal);
        kind.and_then(|kind| (kind.destination)(internal)).unwrap_or_default()
    }

    async fn intent_destination(
        &self,
        work: &[u8],
        view: &dyn logical::View,
    ) -> Result<Option<String>> {
        self.engine.task_destination(work, view).await
    }

    async fn check_rotation(
        &self,
        check: logical::RotationCheck<'_>,
    ) -> Result<logical::RotationWarnings> {
        E::check_rotation(check).await
    }

    async fn resume(&self, work: &[u8], call: BackgroundCall<'_>) -> Result<()> {
        let task = self.routes.task.as_ref();
        let task = task.ok_or_else(|| Error::internal("the engine has no handler for tasks"))?;
        task(&self.engine, call, work).await
    }

    fn recovery_rules(&self) -> logical::RecoveryRules {
        E::RECOVERY
    }

    fn has_internal_intents(&self) -> bool {
        self.routes.has_internal_tasks
    }

    fn intents_free_space(&self) -> bool {
        E::TASKS_FREE_SPACE
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        self.engine.periodic(call).await
    }

    fn has_short_period(&self) -> bool {
        E::HAS_SHORT_PERIOD
    }

    async fn close(&self) {
        self.engine.close().await;
    }
}

/// Checks the size of a binary request body.
fn check_body(info: &EndpointInfo, call: &Call<'_>) -> Result<()> {
    match (info.body, &call.request.body) {
        (Some(rule), Some(body)) if body.len() > rule.bytes_max => {
            let size = body.len();
            let limit = rule.bytes_max;
            let text = format!("the request body has {size} bytes, the limit is {limit}");
            Err(Error::new(Code::TooLarge, text))
        }
        _ => Ok(()),
    }
}
