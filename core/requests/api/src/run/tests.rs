//! Tests that requests yield to others, continue after their client disconnects, and survive a
//! panic.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

use logical::{Code, budget};
use tokio::{sync::oneshot, task::yield_now, time::timeout};

use super::*;

const LONG: Duration = Duration::from_secs(60);

async fn with_time_limit(future: BoxFuture<Response>, limit: Duration) -> Result<Response> {
    super::with_time_limit(future, limit, &Share::default, || Tenant::new("test", ())).await
}

#[tokio::test]
async fn waiting_step_ends_after_the_client_has_left() {
    for units in [0, budget::LARGE] {
        let (sender, ended) = oneshot::channel();
        let request = Box::pin(async move {
            budget::spend(units).await;
            let step = std::pin::pin!(std::future::pending::<Result<()>>());
            let _ = sender.send(logical::unless_abandoned(true, step).await);
            Ok(Response::none())
        });
        with_time_limit(request, Duration::from_millis(1)).await.unwrap_err();
        timeout(LONG, ended).await.unwrap().unwrap().unwrap_err();
    }
}

#[tokio::test]
async fn request_that_yields_lets_other_tasks_run() {
    let turn = Arc::new(AtomicU32::new(0));
    let (first, second) = (Arc::clone(&turn), Arc::clone(&turn));
    let other = tokio::spawn(async move { second.fetch_add(1, Ordering::SeqCst) });
    let request = with_time_limit(
        Box::pin(async move {
            yield_now().await;
            // The other task was ready before, so it has run first.
            assert_eq!(first.fetch_add(1, Ordering::SeqCst), 1);
            Ok(Response::none())
        }),
        LONG,
    );
    request.await.unwrap();
    assert_eq!(other.await.unwrap(), 0);
}

#[tokio::test]
async fn dropped_request_continues() {
    let (go, gone) = oneshot::channel::<()>();
    let (done_sender, done) = oneshot::channel();
    let request = with_time_limit(
        Box::pin(async move {
            let _ = gone.await;
            let _ = done_sender.send(());
            Ok(Response::none())
        }),
        LONG,
    );
    timeout(Duration::from_millis(1), request).await.unwrap_err();
    go.send(()).unwrap();
    done.await.unwrap();
}

#[tokio::test]
async fn dropped_operation_continues() {
    let (go, gone) = oneshot::channel::<()>();
    let (done_sender, done) = oneshot::channel();
    let work = without_time_limit(
        async move {
            let _ = gone.await;
            let _ = done_sender.send(());
            Ok(())
        },
        &Share::default,
    );
    timeout(Duration::from_millis(1), work).await.unwrap_err();
    go.send(()).unwrap();
    done.await.unwrap();
}

#[tokio::test]
async fn panic_becomes_an_error() {
    let error = with_time_limit(Box::pin(async { panic!("broken") }), LONG).await.unwrap_err();
    assert_eq!(error.code, Code::Internal);
}

/// Starts a task, and blocks the calling thread until this task has run.
fn block_until_another_task_runs() {
    let (sender, receiver) = std::sync::mpsc::channel();
    tokio::spawn(async move { sender.send(()) });
    receiver.recv_timeout(LONG).expect("the only thread of the runtime is blocked");
}

#[tokio::test]
async fn large_request_does_not_block_other_tasks() {
    let server = std::thread::current().id();
    let request = Box::pin(async move {
        budget::spend(100).await;
        yield_now().await;
        assert_eq!(std::thread::current().id(), server, "a small request has moved");
        budget::spend(budget::LARGE).await;
        block_until_another_task_runs();
        // Timers and new tasks belong to the runtime of the server.
        sleep(Duration::from_millis(1)).await;
        assert_eq!(tokio::spawn(async { std::thread::current().id() }).await.unwrap(), server);
        Ok(Response::none())
    });
    with_time_limit(request, 2 * LONG).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn large_computation_does_not_block_other_tasks() {
    tokio::spawn(async { offload::computation(true, block_until_another_task_runs) })
        .await
        .unwrap();
}

#[tokio::test]
async fn large_request_continues_after_its_time_limit() {
    let (go, gone) = oneshot::channel::<()>();
    let (done_sender, done) = oneshot::channel();
    let request = Box::pin(async move {
        budget::spend(budget::LARGE).await;
        let _ = gone.await;
        let _ = done_sender.send(());
        Ok(Response::none())
    });
    let error = with_time_limit(request, Duration::from_millis(1)).await.unwrap_err();
    assert!(error.public.contains("max_request_duration"), "{error}");
    go.send(()).unwrap();
    done.await.unwrap();
}

#[tokio::test]
async fn panic_of_a_large_request_becomes_an_error() {
    let request = Box::pin(async {
        budget::spend(budget::LARGE).await;
        panic!("broken")
    });
    let error = with_time_limit(request, LONG).await.unwrap_err();
    assert!(error.code == Code::Internal && error.with_cause().contains("broken"), "{error}");
}

#[tokio::test]
async fn large_requests_of_one_tenant_leave_a_thread_for_others() {
    static RUNNING: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(0);
    let processors = std::thread::available_parallelism().unwrap().get();
    let (mut senders, mut flood) = (Vec::new(), Vec::new());
    for _ in 0..processors + 8 {
        let (sender, receiver) = std::sync::mpsc::channel::<()>();
        let block: BoxFuture<bool> = Box::pin(async move {
            RUNNING.add_permits(1);
            Ok(receiver.recv().is_err())
        });
        senders.push(sender);
        flood.push(offload::request(block, Tenant::new("flood", ())));
    }
    drop(RUNNING.acquire().await.unwrap());
    let other = Box::pin(async {
        budget::spend(budget::LARGE).await;
        Ok(Response::none())
    });
    with_time_limit(other, LONG).await.unwrap();
    drop(senders);
    for request in flood {
        assert!(request.await.unwrap());
    }
}

#[tokio::test]
async fn a_burst_of_handshakes_leaves_the_threads_of_the_server() {
    let (client, mut stalled) = (std::net::IpAddr::from([127, 0, 0, 1]), Vec::new());
    let thread = || async { Ok(std::thread::current().id()) };
    while offload::handshake(client, thread()).await.unwrap() == std::thread::current().id() {
        assert!(stalled.len() < 100, "all handshakes run on the thread of the server");
        stalled.push(tokio::spawn(offload::handshake::<()>(client, std::future::pending())));
        yield_now().await;
    }
}
