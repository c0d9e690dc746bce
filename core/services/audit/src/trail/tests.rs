//! Tests that a request needs an audit device that accepts its entries.

use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use logical::{Namespace, Operation, Peer, Request, Response};

use super::*;
use crate::{Device, DeviceOptions, DeviceRecord, Permission, open_device::Results};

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
        Arc::new(OpenDevice {
            record,
            declared: false,
            format,
            device,
            results: Results::default(),
        })
    };
    let devices = limits.iter().enumerate().map(opened).collect();
    broker.state.store(Arc::new(State::new(devices, Arc::default())));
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
        parent: None,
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
    let outcome = AuditedResult { result: Ok(&response), issued_to: "", mfa: None };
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
    let devices = vec![Arc::new(OpenDevice {
        record,
        declared: false,
        format,
        device,
        results: Results::default(),
    })];
    let broker = Broker::new(Clock::System, DeviceRestrictions::default());
    broker.state.store(Arc::new(State::new(devices, Arc::default())));
    let request = request();
    let policies = ["first".to_owned()];
    let first = info(&request, Permission::Granted(&policies));
    // The operation is among the fields that are formatted for the request entry.
    let last =
        AuditedRequest { operation: Operation::Create, ..info(&request, Permission::Denied) };
    let response = Response::none();
    let outcome = AuditedResult { result: Ok(&response), issued_to: "", mfa: None };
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

/// Audit device that never answers.
struct HangingDevice;

#[async_trait]
impl Device for HangingDevice {
    async fn write(&self, _entry: &[u8]) -> std::io::Result<()> {
        std::future::pending().await
    }

    fn busy_time(&self) -> std::time::Duration {
        std::time::Duration::from_secs(30)
    }
}

/// Audit device that accepts entries up to a size.
struct SmallDevice(AtomicUsize);

#[async_trait]
impl Device for SmallDevice {
    async fn write(&self, entry: &[u8]) -> std::io::Result<()> {
        let fits = entry.len() <= self.0.load(Ordering::SeqCst);
        if fits { Ok(()) } else { Err(std::io::ErrorKind::FileTooLarge.into()) }
    }
}

fn with_device(broker: &Broker, device: Arc<dyn Device>) -> Arc<OpenDevice> {
    let record = DeviceRecord::new("new".to_owned(), "new", DeviceOptions::default());
    let (format, results) = (record.format("salt"), Results::default());
    let opened = Arc::new(OpenDevice { record, declared: false, format, device, results });
    let mut devices = broker.state.load().devices.clone();
    devices.push(Arc::clone(&opened));
    broker.state.store(Arc::new(State::new(devices, Arc::default())));
    opened
}

#[tokio::test]
async fn a_device_fails_only_while_it_refuses_the_test_entry() {
    for (others, refuses_requests) in [(&[][..], true), (&[usize::MAX][..], false)] {
        let (broker, device) = (broker(others), Arc::new(SmallDevice(1000.into())));
        assert!(!broker.health().refuses_requests);
        let opened = with_device(&broker, device.clone());
        for (limit, failures) in [(1000, 0), (0, 1)] {
            device.0.store(limit, Ordering::SeqCst);
            assert!(!opened.write(&[0; 2000], "large").await);
            broker.test_failed_devices().await;
            assert!(broker.health().failures.is_empty());
            broker.test_failed_devices().await;
            assert_eq!(broker.health().failures.len(), failures);
        }
        assert_eq!(broker.health().refuses_requests, refuses_requests);
        device.0.store(1000, Ordering::SeqCst);
        broker.test_failed_devices().await;
        assert!(broker.health().failures.is_empty() && !broker.health().refuses_requests);
    }
}

#[tokio::test]
async fn a_hanging_device_stops_requests_unless_another_accepts_them() {
    let request = request();
    let info = info(&request, Permission::Unidentified);
    for (others, is_served) in [(&[][..], false), (&[0][..], false), (&[usize::MAX][..], true)] {
        let broker = broker(others);
        with_device(&broker, Arc::new(HangingDevice));
        let opened =
            tokio::time::timeout(std::time::Duration::ZERO, broker.open(&info, None)).await;
        assert_eq!(opened.ok().map(|trail| trail.is_ok()), is_served.then_some(true));
        broker.test_failed_devices().await;
        broker.test_failed_devices().await;
        assert!(!broker.health().failures.is_empty());
        assert_eq!(broker.health().refuses_requests, !is_served);
    }
}

#[tokio::test]
async fn a_broker_that_fails_on_a_stall_never_waits_for_a_hanging_device() {
    let request = request();
    let info = info(&request, Permission::Unidentified);
    for (others, is_logged) in [(&[][..], false), (&[0][..], false), (&[usize::MAX][..], true)] {
        let broker = broker(others);
        broker.fail_on_stall();
        with_device(&broker, Arc::new(HangingDevice));

        let opened = tokio::time::timeout(STALL_TIME, broker.open(&info, None)).await.unwrap();
        assert_eq!(opened.is_ok(), is_logged);
        assert_eq!(broker.accepts_entries(), is_logged);
    }
}

#[tokio::test]
async fn reads_in_a_hanging_device_do_not_block_a_new_device() {
    let (broker, request) = (broker(&[]), request());
    let info = info(&request, Permission::Unidentified);
    with_device(&broker, Arc::new(HangingDevice));
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    let mut hanging: Vec<_> = (0..READS_MAX).map(|_| Box::pin(broker.open(&info, None))).collect();
    for read in &mut hanging {
        assert!(read.as_mut().poll(&mut context).is_pending());
    }
    with_device(&broker, Arc::new(SmallDevice(usize::MAX.into())));
    let opened = tokio::time::timeout(STALL_TIME, broker.open(&info, None)).await;
    assert!(opened.is_ok_and(|trail| trail.is_ok()));
}
