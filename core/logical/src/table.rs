//! The endpoint table of a backend. The first endpoint whose pattern matches handles the request.

use async_trait::async_trait;

use crate::{
    Backend, Call, Data, EndpointInfo, Error, Fields, Operation, Path, Response, Result,
    WriteTarget,
};

/// All endpoints of the backend type `B`.
pub struct Table<B> {
    paths: Vec<Path<B>>,
}

impl<B> Table<B> {
    /// Creates a table of a backend's endpoints. The order matters if several patterns match a
    /// path.
    pub fn new(paths: Vec<Path<B>>) -> Self {
        Self { paths }
    }

    /// Returns the properties of the endpoint that handles `path`. A path without an endpoint
    /// requires a token.
    pub fn endpoint(&self, path: &str) -> EndpointInfo {
        let mut paths = self.paths.iter();
        let found = paths.find(|candidate| candidate.pattern.matches(path, |_, _| ()));
        found.map(Path::info).unwrap_or_default()
    }

    /// Reports whether the target of a write exists, or `None` if the endpoint does not distinguish
    /// between create and update.
    pub async fn exists(&self, backend: &B, target: WriteTarget<'_>) -> Result<Option<bool>> {
        let Some((path, captures)) = self.resolve(target.path) else { return Ok(None) };
        let Some(exists) = path.exists else { return Ok(None) };
        let (fields, _) = Fields::convert(path.fields, target.data, captures)?;
        exists(backend, target, fields).await.map(Some)
    }

    /// Calls the handler of a request.
    pub async fn handle(&self, backend: &B, call: Call<'_>) -> Result<Response> {
        let (path, captures) = self.resolve(call.path).ok_or_else(Error::unsupported_path)?;
        let handler = path.handler(call.operation).ok_or_else(Error::unsupported_operation)?;
        let given = &call.request.data;
        let (fields, mut unknown) = Fields::convert(path.fields, given, captures)?;
        if call.operation.lists() {
            // `?list=true` turns a GET request into a list and is no parameter of the endpoint.
            unknown.retain(|name| !is_list_parameter(name, given));
        }
        let response = handler(backend, call, fields).await?;
        Ok(if path.free_form { response } else { warn(response, unknown) })
    }

    fn resolve(&self, path: &str) -> Option<(&Path<B>, Data)> {
        self.paths.iter().find_map(|p| p.pattern.captures(path).map(|captures| (p, captures)))
    }
}

/// Lets an endpoint table serve as a backend that has no state in memory.
#[async_trait]
impl Backend for Table<()> {
    fn endpoint(&self, path: &str, _: Operation) -> EndpointInfo {
        self.endpoint(path)
    }

    async fn exists(&self, target: WriteTarget<'_>) -> Result<Option<bool>> {
        self.exists(&(), target).await
    }

    async fn handle(&self, call: Call<'_>) -> Result<Response> {
        self.handle(&(), call).await
    }
}

/// Reports whether this is the query parameter that turns a GET request into a list or scan.
fn is_list_parameter(name: &str, given: &Data) -> bool {
    matches!(name, "list" | "scan") && given.get(name).is_some_and(|value| value.is_string())
}

/// Adds a warning about ignored parameters, if the response has a body that can show it.
fn warn(response: Response, unknown: Vec<String>) -> Response {
    if unknown.is_empty() || response.is_empty() || response.raw.is_some() {
        return response;
    }
    let names = unknown.join(" ");
    response.with_warning(format!("Endpoint ignored these unrecognized parameters: [{names}]"))
}
