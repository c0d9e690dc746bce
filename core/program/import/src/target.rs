//! The place where a converter writes one item.

use barrier::Transaction;
use logical::{
    Call, Data, Memo, Operation, PathAuth, Peer, PrefixView, Request, Response, View, WriteTarget,
};
use mount::NamespaceView;
use policy::{AccessRequest, Capability, Verbatim};

use crate::{Error, Result, part::Part};

/// The result within the transaction of one item. Reads see all items that have moved before.
pub(crate) struct Target<'a> {
    part: &'a Part<'a>,
    /// The data of the mount, as its backend sees it.
    pub(crate) view: &'a dyn View,
    /// All data of the namespace.
    pub(crate) namespace: &'a dyn View,
}

impl Target<'_> {
    /// Calls `convert` with the target of a part.
    pub(crate) async fn within<T>(
        part: &Part<'_>,
        transaction: &Transaction,
        convert: impl AsyncFnOnce(&Target<'_>) -> Result<T>,
    ) -> Result<T> {
        let namespace = NamespaceView::new(transaction, part.namespace.storage_prefix());
        let view = PrefixView::new(&namespace, part.to.as_str());
        convert(&Target { part, view: &view, namespace: &namespace }).await
    }

    /// Writes to an endpoint of the mount, so that the backend checks and stores the settings as it
    /// does for a client. The endpoint must not call another system.
    pub(crate) async fn write(&self, path: &str, mut parameters: Data) -> Result<Data> {
        // In a record, null marks a setting that was never made.
        parameters.retain(|_, value| !value.is_null());
        Ok(self.call(Operation::Update, path, parameters).await?.data.unwrap_or_default())
    }

    /// Reads an endpoint of the mount, which shows that the server can use what was written.
    pub(crate) async fn read(&self, path: &str) -> Result<Data> {
        let data = self.call(Operation::Read, path, Data::new()).await?.data;
        data.ok_or_else(|| Error::item("it cannot be read after its conversion"))
    }

    /// Sends a request to the backend. An update of an item that does not exist becomes a creation.
    async fn call(&self, mut operation: Operation, path: &str, data: Data) -> Result<Response> {
        let Part { backend, mount, namespace, run, .. } = self.part;
        let backend = backend.as_ref().ok_or_else(|| Error::fatal("this part has no backend"))?;

        let view = self.view;
        let target = WriteTarget { path, data: &data, request: None, caller: None, view };
        if operation == Operation::Update && backend.exists(target).await? == Some(false) {
            operation = Operation::Create;
        }

        // The backend needs a grant. The operator has shown the keys of the whole storage, so no
        // policy applies, and the request is decided like one that needs no token.
        let access = AccessRequest {
            path,
            capability: Capability::Update,
            auth: PathAuth::None,
            parameters: &data,
            endpoint: &Verbatim,
            wrap_ttl: None,
        };
        let grant = &policy::decide(None, &access).granted().ok_or_else(logical::Error::denied)?;

        let request = &Request {
            id: String::new(),
            operation,
            path: format!("{}{path}", mount.path),
            namespace: namespace.clone(),
            token: None,
            data,
            headers: Vec::new(),
            wrap: None,
            peer: Peer::default(),
            upload: None,
            body: None,
        };
        let memo = &Memo::default();
        let now = run.now;
        let call = Call { request, operation, path, mount, caller: None, view, grant, now, memo };

        let mut response = backend.handle(call).await?;
        // A backend may return its data already encoded.
        response.decode()?;
        // A refusal is an error that the handler returns together with its writes.
        match response.refusal.take() {
            Some(refusal) => Err(Error::Item(refusal.text)),
            None => Ok(response),
        }
    }
}
