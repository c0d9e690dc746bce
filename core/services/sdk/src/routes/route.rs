//! One operation of an endpoint: its handler, without the types of its input and output.

use std::any::{Any, TypeId};

use logical::{
    Consequences, LoginTerms, Operation, OperationDescription, PathAuth, Response, Result, Writes,
};
use serde_json::Value;

use crate::{
    Context, Input, Nothing, Output, Renewal,
    params::{
        Values,
        declared::Undeclared,
        schema::{self, Shape},
    },
    routes::BoxFuture,
};

type Handle<E> =
    dyn for<'a> Fn(&'a E, Context<'a>, &Values<'_>) -> BoxFuture<'a, Response> + Send + Sync;

/// A check whether a handler uses the parameters that it does not declare.
type UsesAll<E> =
    dyn for<'a> Fn(&'a E, Context<'a>, &Values<'_>) -> BoxFuture<'a, bool> + Send + Sync;

/// A function that decodes the stored session of a token, and calls `AuthMethod::renew`.
type RenewLogin<E> = for<'a> fn(&'a E, Renewal<'a>) -> BoxFuture<'a, LoginTerms>;

/// The handler of one operation.
pub(crate) struct Route<E> {
    pub(crate) operation: Operation,
    pub(crate) writes: Writes,
    /// Whether the response warns that issued credentials stay valid.
    pub(crate) revokes_nothing: bool,
    pub(crate) consequences: Consequences,
    pub(crate) handle: Box<Handle<E>>,
    /// Identity of the handler, by which `twins` finds the patterns that share it. Each function
    /// has a type of its own, and so has a closure around it.
    pub(crate) handler: TypeId,
    /// Renews the token of a login. It is set only for login handlers.
    pub(crate) renew_login: Option<RenewLogin<E>>,
    /// The parameters that the handler declares, including the named segments of the path.
    pub(crate) parameters: Vec<Shape>,
    pub(crate) undeclared: Undeclared,
    /// Decides whether one request may have undeclared parameters, although they are rejected.
    pub(crate) uses_all_if: Option<Box<UsesAll<E>>>,
    /// Generates the schema of the input.
    pub(crate) input: fn() -> Value,
    output: Option<fn() -> Value>,
    /// Schema of the output, if it has fields that responses leave out.
    sensitive: Option<Value>,
}

impl<E> Route<E> {
    pub(crate) fn new<I: Input, O: Output>(
        operation: Operation,
        handle: impl for<'a> Fn(&'a E, Context<'a>, &Values<'_>) -> BoxFuture<'a, Response>
        + Send
        + Sync
        + 'static,
    ) -> Self {
        let has_output = TypeId::of::<O>() != TypeId::of::<Nothing>();
        let output = has_output.then_some(schema::of_output::<O> as fn() -> Value);
        let handler = Any::type_id(&handle);
        Self::erased(operation, handler, Box::new(handle), schema::of_input::<I>, output)
    }

    /// The part of `new` that is compiled once per engine, instead of once per handler.
    fn erased(
        operation: Operation,
        handler: TypeId,
        handle: Box<Handle<E>>,
        input: fn() -> Value,
        output: Option<fn() -> Value>,
    ) -> Self {
        let reads = operation.lists() || matches!(operation, Operation::Read | Operation::Header);
        let sensitive = output.map(|output| output()).filter(schema::has_sensitive);

        Self {
            operation,
            writes: if reads { Writes::Nothing } else { Writes::Shared },
            handler,
            handle,
            revokes_nothing: false,
            consequences: Consequences::NONE,
            renew_login: None,
            parameters: Vec::new(),
            undeclared: if reads { Undeclared::Reported } else { Undeclared::Rejected },
            uses_all_if: None,
            input,
            output,
            sensitive,
        }
    }

    /// Reports whether the output declares this field. Each call generates the schema.
    pub(crate) fn returns(&self, field: &str) -> bool {
        self.output.is_some_and(|output| {
            output().get("properties").is_some_and(|it| it.get(field).is_some())
        })
    }

    /// Removes the sensitive fields from the data of a response.
    pub(crate) fn hide_sensitive(&self, response: &mut Response) -> Result<()> {
        let Some(schema) = &self.sensitive else { return Ok(()) };
        response.decode()?;
        if let Some(data) = &mut response.data {
            schema::remove_sensitive(schema, data);
        }
        Ok(())
    }

    pub(crate) fn describe(&self, auth: PathAuth) -> OperationDescription {
        OperationDescription {
            operation: self.operation,
            auth,
            writes: self.writes,
            is_login: self.renew_login.is_some(),
            input: (self.input)(),
            output: self.output.map(|output| output()),
        }
    }
}
