//! Tests that a request needs an audit device that accepts its entries.

use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use logical::{Namespace, Operation, Peer, Request, Response};

use super::*;
use crate::{DeviceOptions, Permission};

/// Audit device that accepts a limited number of entries.
struct LimitedDevice {
    left: AtomicUsize,
}

#[async_trait]
impl Device for LimitedDevice {
    async fn write(&self, _entry: &[u8]) -> std::io::Result<()> {
        let left = |left: usize| left.checked_sub(1);
        match self.left.fetch_update(Ordering::SeqCst, Ordering::SeqCst, left) {
            Ok(_) => Ok(()),
            Err(_) => Err(std::io::ErrorKind::StorageFull.into()),
        }
    }
}

fn broker(limits: &[usize]) -> Broker {
    let broker = Broker::new(Clock::System, DeviceRestrictions::default());
    let opened = |(n, limit): (usize, &usize)| {
        let record = DeviceRecord::new(n.to_string(), &n.to_string(), DeviceOptions::default());
        let format = record.format("salt");
        let device = Arc::new(LimitedDevice { left: AtomicUsize::new(*limit) });
        Arc::new(OpenDevice { record, declared: false, format, device })
    };
    let devices = limits.iter().enumerate().map(opened).collect();
    broker.state.store(Arc::new(State { devices, headers: Arc::default() }));
    broker
}

fn request() -> Request {
    Request {
        id: "id".into(),
        operation: Operation::Read,
        path: "kv/a".into(),
        namespace: Namespace::root(),
        token: None,
        data: logical::Data::new(),
        headers: Vec::new(),
        wrap: None,
        peer: Peer::default(),
        upload: None,
        body: None,
    }
}

fn info<'a>(request: &'a Request, permission: Permission<'a>) -> AuditedRequest<'a> {
    AuditedRequest {
        request,
        withheld_headers: &[],
        operation: request.operation,
        caller: None,
        mount: None,
        permission,
    }
}

async fn check(limits: &[usize], opens: bool, closes: bool) {
    let request = request();
    let info = info(&request, Permission::Unidentified);
    let trail = broker(limits).open(&info, None).await;
    assert_eq!(trail.is_ok(), opens, "{limits:?}");
    let Ok(trail) = trail else { return };
    let response = Response::none();
    let outcome = AuditedResult { result: Ok(&response), issued_to: "" };
    assert_eq!(trail.close(&info, &outcome).await.is_ok(), closes, "{limits:?}");
}

#[tokio::test]
async fn request_needs_one_device_that_accepts_its_entry() {
    check(&[], true, true).await;
    check(&[2], true, true).await;
    check(&[1], true, false).await;
    check(&[0], false, false).await;
    check(&[0, 2], true, true).await;
    check(&[1, 1], true, false).await;
    check(&[0, 0], false, false).await;
}

#[tokio::test]
async fn response_entry_has_the_latest_decision() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("audit.log");
    let mut requested = DeviceOptions { kind: "file".to_owned(), ..DeviceOptions::default() };
    requested.options.insert("file_path".to_owned(), path.to_str().unwrap().to_owned());
    let record = DeviceRecord::new("file".to_owned(), "file", requested);
    let (format, device) = (record.format("salt"), record.open(None).unwrap());
    let devices = vec![Arc::new(OpenDevice { record, declared: false, format, device })];
    let broker = Broker::new(Clock::System, DeviceRestrictions::default());
    broker.state.store(Arc::new(State { devices, headers: Arc::default() }));
    let request = request();
    let policies = ["first".to_owned()];
    let first = info(&request, Permission::Granted(&policies));
    // The operation is among the fields that are formatted for the request entry.
    let last =
        AuditedRequest { operation: Operation::Create, ..info(&request, Permission::Denied) };
    let response = Response::none();
    let outcome = AuditedResult { result: Ok(&response), issued_to: "" };
    let mut trail = broker.open(&first, None).await.unwrap();
    trail.retried();
    trail.close(&last, &outcome).await.unwrap();
    let text = std::fs::read_to_string(path).unwrap();
    let [request_line, response_line]: [&str; 2] =
        text.lines().collect::<Vec<_>>().try_into().unwrap();
    assert!(
        request_line.contains("\"allowed\":true")
            && request_line.contains("\"operation\":\"read\"")
    );
    assert!(
        response_line.contains("\"operation\":\"create\"")
            && !response_line.contains("\"allowed\":true")
    );
}
