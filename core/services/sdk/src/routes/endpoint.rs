//! The declaration of one endpoint: its patterns, its properties and its handlers.
//!
//! Some methods apply to the whole endpoint. Others apply to "the handler before this call", as in
//! `.write(create).writes(Writes::Local)`.

use logical::{
    BinaryBody, EndpointDescription, EndpointInfo, Field, Flag, Operation, PathAuth, Pattern,
    WriteTarget, Writes,
};

use crate::{
    Context, Engine, Handler, Input, Output, Reply,
    params::{
        Values,
        declared::Undeclared,
        schema::{self, is_same_setting},
    },
    routes::{BoxFuture, Route, leak},
    twins::Twins,
};

type Exists<E> =
    dyn for<'a> Fn(&'a E, WriteTarget<'a>, &Values<'_>) -> BoxFuture<'a, bool> + Send + Sync;

/// An endpoint of the engine `E`. Its parameters are the fields of the inputs of all its handlers.
pub struct Endpoint<E> {
    pub(crate) patterns: Vec<Pattern>,
    pub(crate) info: EndpointInfo,
    pub(crate) routes: Vec<Route<E>>,
    pub(crate) exists: Option<Box<Exists<E>>>,
    pub(crate) is_free_form: bool,
    /// Parameters of Vault or OpenBao that restrict nothing here.
    pub(crate) tolerated: Vec<&'static str>,
    /// Parameters of Vault or OpenBao whose feature this server lacks.
    pub(crate) lacking: Vec<&'static str>,
    pub(crate) is_enabled: fn(&E) -> bool,
    pub(crate) is_hidden: bool,
    pub(crate) twins: Twins,
    /// Warning about the endpoint's credentials that survive a revocation.
    pub(crate) survivor: Option<&'static str>,
    /// The parameters for each of `patterns`, in the same order.
    fields: Vec<PatternFields>,
    help: &'static str,
}

/// The parameters of an endpoint at one pattern. The lists differ only in [`Field::is_ignored`].
struct PatternFields {
    /// The parameters of writes and patches.
    of_writes: &'static [Field],
    of_others: &'static [Field],
}

impl PatternFields {
    /// Marks the parameters that a named segment overrides. For writes, also marks those whose names
    /// are not in `write_parameters`.
    fn new(pattern: Pattern, fields: &'static [Field], write_parameters: &[&str]) -> Self {
        let in_path =
            |field: &Field| pattern.names().any(|name| is_same_setting(fields, field, name));
        Self {
            of_writes: with_ignored(fields, |it| {
                in_path(it) || !write_parameters.contains(&it.name)
            }),
            of_others: with_ignored(fields, in_path),
        }
    }
}

/// Defines the method that sets the handler of an operation.
macro_rules! operation {
    ($(#[$doc:meta])* $name:ident, $operation:ident) => {
        $(#[$doc])*
        pub fn $name<I: Input, O: Output, H>(&mut self, handler: H) -> &mut Self
        where
            H: for<'a> Handler<'a, E, Context<'a>, I, Reply<O>>,
        {
            self.on(Operation::$operation, handler)
        }
    };
}

impl<E: Engine> Endpoint<E> {
    pub(crate) fn new(pattern: Pattern, help: &'static str) -> Self {
        Self {
            patterns: vec![pattern],
            info: EndpointInfo { flags: E::FLAGS, ..EndpointInfo::default() },
            routes: Vec::new(),
            exists: None,
            is_free_form: false,
            tolerated: Vec::new(),
            lacking: Vec::new(),
            is_enabled: |_| true,
            is_hidden: false,
            twins: Twins::default(),
            survivor: None,
            fields: Vec::new(),
            help,
        }
    }

    operation! {
        /// Handles reads. The handler writes nothing, unless [`writes`](Self::writes) follows.
        read, Read
    }
    operation! {
        /// Handles writes, which create or update. The handler writes shared data, unless
        /// [`writes`](Self::writes) follows.
        write, Update
    }
    operation! {
        /// Handles patches.
        patch, Patch
    }
    operation! {
        /// Handles deletions.
        delete, Delete
    }
    operation! {
        /// Handles lists of the direct children of a path.
        list, List
    }
    operation! {
        /// Handles lists of all descendants of a path.
        scan, Scan
    }

    /// Sets the handler of an operation.
    pub fn on<I: Input, O: Output, H>(&mut self, operation: Operation, handler: H) -> &mut Self
    where
        H: for<'a> Handler<'a, E, Context<'a>, I, Reply<O>>,
    {
        let handler = leak(handler);
        self.add(Route::new::<I, O>(operation, move |engine, cx, values| {
            let input = values.parse::<I>();
            Box::pin(async move { Ok(handler.call(engine, cx, input?).await?.into_response()) })
        }))
    }

    /// Declares which data the handler before this call may change. Its view refuses other writes.
    pub fn writes(&mut self, writes: Writes) -> &mut Self {
        self.declare(|route| route.writes = writes)
    }

    /// Declares that the handler before this call frees space or blocks access, or undoes such a
    /// block. Like each deletion, it may then use the disk space that a full storage backend keeps
    /// in reserve.
    pub fn using_reserve(&mut self) -> &mut Self {
        self.using_reserve_if(|_, _| true)
    }

    /// Declares [`using_reserve`](Self::using_reserve) for the requests that meet a condition.
    pub fn using_reserve_if(&mut self, condition: logical::Condition) -> &mut Self {
        self.declare(|route| route.consequences.may_use_reserve = condition)
    }

    /// Declares that writes and deletions may change what the mounts need from their node. The
    /// readiness check then runs again.
    pub fn changing_dependencies(&mut self) -> &mut Self {
        self.info.changes_dependencies = true;
        self
    }

    /// Sets the check whether the target of a write exists. Policies then distinguish between
    /// `create` and `update`. The check runs before the request is authorized.
    pub fn exists<I: Input, H>(&mut self, handler: H) -> &mut Self
    where
        H: for<'a> Handler<'a, E, WriteTarget<'a>, I, bool>,
    {
        let handler = leak(handler);
        self.exists = Some(Box::new(move |engine, target, values| {
            let input = values.parse::<I>();
            Box::pin(async move { handler.call(engine, target, input?).await })
        }));
        self
    }

    /// Declares that a write changes shared data if [`exists`](Self::exists) finds no target. All
    /// other writes change only what [`writes`](Self::writes) declares.
    pub fn creating_shared(&mut self) -> &mut Self {
        self.info.creates_shared = true;
        self
    }

    /// Serves the endpoint under a further pattern. Its patterns are twins of each other.
    pub fn also_at(&mut self, pattern: &'static str) -> &mut Self {
        self.patterns.push(Pattern(pattern));
        self
    }

    /// Sets which token the endpoint requires.
    pub fn auth(&mut self, auth: PathAuth) -> &mut Self {
        self.info.auth = auth;
        self
    }

    /// Adds flags, which say where and how the server serves the endpoint.
    pub fn flags(&mut self, flags: &[Flag]) -> &mut Self {
        self.info.flags = [self.info.flags, flags].concat().leak();
        self
    }

    /// Takes a request body of this media type, which the handler finds in `cx.request.body`.
    pub fn body(&mut self, media_type: &'static str, bytes_max: usize) -> &mut Self {
        self.info.body = Some(BinaryBody { media_type, bytes_max });
        self
    }

    /// Declares parameters that a write accepts with any value, and that have no effect: those of Vault or
    /// OpenBao that restrict nothing here, and the fields of the read that each write changes, such as
    /// times. `config.name` is a member of the object `config`.
    pub fn tolerates(&mut self, names: &[&'static str]) -> &mut Self {
        self.tolerated.extend(names);
        self
    }

    /// Declares parameters of Vault or OpenBao whose feature this server lacks. They are accepted only
    /// with `false`, 0 or an empty value. `config.name` is a member of the object `config`.
    pub fn lacks(&mut self, names: &[&'static str]) -> &mut Self {
        self.lacking.extend(names);
        self
    }

    /// Declares that the handler before this call uses all of `cx.request.data`, such as the fields
    /// of a secret.
    pub fn using_all_parameters(&mut self) -> &mut Self {
        self.declare(|route| route.undeclared = Undeclared::Used)
    }

    /// Declares [`using_all_parameters`](Self::using_all_parameters) for the requests that meet a
    /// condition. It is checked only if a request has an undeclared parameter.
    pub fn using_all_parameters_if<I: Input, H>(&mut self, condition: H) -> &mut Self
    where
        H: for<'a> Handler<'a, E, Context<'a>, I, bool>,
    {
        let condition = leak(condition);
        self.declare(|route| {
            route.uses_all_if = Some(Box::new(move |engine, cx, values| {
                let input = values.parse::<I>();
                Box::pin(async move { condition.call(engine, cx, input?).await })
            }));
        })
    }

    /// Declares that the handler before this call is a renewal or a step of a login. Like a read, it
    /// only warns of unknown parameters.
    pub fn ignoring_unknown_parameters(&mut self) -> &mut Self {
        self.declare(|route| route.undeclared = Undeclared::Reported)
    }

    /// Accepts undeclared parameters in each operation, and says so in the help. The handler finds
    /// them in `cx.request.data`.
    pub fn free_form(&mut self) -> &mut Self {
        self.is_free_form = true;
        self
    }

    /// Declares that the handlers ignore the case of the names in the path. Rules of policies then
    /// restrict the path in any case.
    pub fn ignoring_case(&mut self) -> &mut Self {
        self.info.ignores_case = true;
        self
    }

    /// Declares that the handlers parse the text of a parameter. Policies then judge the result.
    pub fn parsing(&mut self, name: &'static str, parse: logical::TextParser) -> &mut Self {
        self.info.parsed = Some((name, parse));
        self
    }

    /// Declares the parameters from which the handlers read other parameters. Policies then also
    /// judge those.
    pub fn splitting(&mut self, compounds: &'static [logical::Compound]) -> &mut Self {
        self.info.compounds = compounds;
        self
    }

    /// Declares that `allowed_parameters` with one of these [contained](Self::splitting) parameters
    /// reject the others, unless they list them too.
    pub fn listing_together(&mut self, names: &'static [&'static str]) -> &mut Self {
        self.info.listed_together = names;
        self
    }

    /// Declares that the endpoint takes a wrapping token, which the node validates first.
    pub fn taking_wrapping_token(&mut self) -> &mut Self {
        self.info.takes_wrapping_token = true;
        self
    }

    /// Serves the endpoint only for mounts that meet a condition.
    pub fn only_if(&mut self, condition: fn(&E) -> bool) -> &mut Self {
        self.is_enabled = condition;
        self
    }

    /// Leaves the endpoint out of help texts and of the OpenAPI document.
    pub fn hidden(&mut self) -> &mut Self {
        self.is_hidden = true;
        self
    }

    /// Adds the handler of an operation. A deletion may use the reserve, and gets the engine's
    /// warning for a missing object.
    pub(crate) fn add(&mut self, mut route: Route<E>) -> &mut Self {
        if route.operation == Operation::Delete {
            route.consequences.may_use_reserve = |_, _| true;
            route.consequences.if_absent = E::IF_ABSENT;
        }
        self.routes.push(route);
        self
    }

    /// Changes the declaration of the handler that was added last.
    pub(crate) fn declare(&mut self, change: impl FnOnce(&mut Route<E>)) -> &mut Self {
        if let Some(route) = self.routes.last_mut() {
            change(route);
        }
        self
    }

    /// Collects the parameters of all handlers, except those that always come from the path. Runs
    /// once, after the engine has declared its routes.
    pub(crate) fn finish(&mut self) {
        let mut fields: Vec<Field> = Vec::new();
        let mut write_parameters = Vec::new();
        let mut routes = std::mem::take(&mut self.routes);
        for route in &mut routes {
            let input = (route.input)();
            route.parameters = schema::declared_shapes(&input).collect();
            if self.is_free_form {
                route.undeclared = Undeclared::Used;
            }

            for field in schema::fields(&input) {
                if sends_data(route.operation) || self.is_free_form {
                    write_parameters.push(field.name);
                }
                // If handlers disagree about `null`, the later variant of `NullMeaning` holds.
                match fields.iter_mut().find(|known| known.name == field.name) {
                    Some(known) => known.null = known.null.max(field.null),
                    None if self.is_always_in_path(field.name) => {}
                    None => fields.push(field),
                }
            }
        }
        self.routes = routes;

        let fields: &'static [Field] = fields.leak();
        self.fields = self
            .patterns
            .iter()
            .map(|&it| PatternFields::new(it, fields, &write_parameters))
            .collect();
        self.info.fields = fields;
    }

    /// Reports whether each pattern has a segment with this name.
    fn is_always_in_path(&self, name: &str) -> bool {
        self.patterns.iter().all(|pattern| pattern.names().any(|it| it == name))
    }

    /// Returns the parameters at a pattern. Those that have no effect for this operation have
    /// [`Field::is_ignored`] set.
    pub(crate) fn fields(&self, pattern: Pattern, operation: Operation) -> &'static [Field] {
        match self.patterns.iter().zip(&self.fields).find(|(own, _)| own.0 == pattern.0) {
            Some((_, fields)) if sends_data(operation) => fields.of_writes,
            Some((_, fields)) => fields.of_others,
            None => self.info.fields,
        }
    }

    /// Returns the handler of an operation. The handler for `Update` also handles `Create`.
    pub(crate) fn route(&self, operation: Operation) -> Option<&Route<E>> {
        let operation = if operation == Operation::Create { Operation::Update } else { operation };
        self.routes.iter().find(|route| route.operation == operation)
    }

    pub(crate) fn describe(&self, pattern: Pattern) -> EndpointDescription {
        let auth = |route: &Route<E>| match E::needs_sudo(pattern.0, route.operation) {
            true => PathAuth::Sudo,
            false => self.info.auth,
        };
        EndpointDescription {
            pattern,
            help: self.help,
            flags: self.info.flags,
            distinguishes_create: self.exists.is_some(),
            is_free_form: self.is_free_form,
            body: self.info.body,
            twins: self.twins.of_pattern(pattern),
            operations: self.routes.iter().map(|route| route.describe(auth(route))).collect(),
        }
    }
}

fn sends_data(operation: Operation) -> bool {
    matches!(operation, Operation::Create | Operation::Update | Operation::Patch)
}

/// Returns the parameters with [`Field::is_ignored`] set. A changed list is never freed.
fn with_ignored(fields: &'static [Field], is_ignored: impl Fn(&Field) -> bool) -> &'static [Field] {
    if !fields.iter().any(&is_ignored) {
        return fields;
    }
    fields.iter().map(|it| Field { is_ignored: is_ignored(it), ..*it }).collect::<Vec<_>>().leak()
}
