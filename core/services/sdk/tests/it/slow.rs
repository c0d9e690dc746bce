//! Tests of slow work: it runs once for each request, and its queue is bounded.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use sdk::{Code, Context, Data, Engine, Error, Nothing, Reply, Result, Routes, testing::Kit};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

/// Number of computations. Only one test uses the endpoint `compute`.
static COMPUTED: AtomicUsize = AtomicUsize::new(0);

#[derive(Default)]
struct Counts {
    handled: AtomicUsize,
    called: AtomicUsize,
}

struct Slow {
    counts: Arc<Counts>,
    /// The other system answers one call for each permit.
    answers: Arc<Semaphore>,
}

impl Engine for Slow {
    const HELP: &'static str = "Slow.";

    fn routes(routes: &mut Routes<Self>) {
        routes.at("compute", "Computes.").write(Self::compute);
        routes.at("hash", "Computes once.").read(Self::hash).write(Self::hash);
        routes.at("call", "Calls.").write(Self::call);
    }
}

impl Slow {
    async fn hash(&self, cx: Context<'_>, _: Nothing) -> Result<Reply> {
        cx.compute((), |()| Ok(())).await?;
        Ok(Reply::none())
    }

    async fn compute(&self, cx: Context<'_>, _: Nothing) -> Result<Reply<Data>> {
        let attempt = self.counts.handled.fetch_add(1, SeqCst);
        let work = |number: &usize| {
            COMPUTED.fetch_add(1, SeqCst);
            Ok((number * 2, std::thread::current().id()))
        };
        let same = cx.compute(21, work).await?;
        let changing = cx.compute(attempt, work).await?;
        assert_ne!(same.1, std::thread::current().id());
        Ok(Reply::data(Data::from_iter([("sum".to_owned(), (same.0 + changing.0).into())])))
    }

    async fn call(&self, cx: Context<'_>, _: Nothing) -> Result<Reply> {
        let call = async {
            self.counts.called.fetch_add(1, SeqCst);
            self.answers.acquire().await.unwrap().forget();
            Err::<(), _>(Error::invalid("the code is used"))
        };
        let error = cx.once((), call).await.unwrap_err();
        Ok(Reply::refused(error.code, error.public))
    }
}

fn mount(answers: &Arc<Semaphore>) -> (Arc<dyn sdk::Backend>, Arc<Counts>) {
    let counts = Arc::new(Counts::default());
    (sdk::backend(Slow { counts: Arc::clone(&counts), answers: Arc::clone(answers) }), counts)
}

#[tokio::test]
async fn a_repeated_handler_computes_only_new_inputs() {
    let (backend, counts) = mount(&Arc::new(Semaphore::new(0)));
    assert_eq!(
        Kit::new(backend).write("compute", Value::Null).await.unwrap(),
        json!({ "sum": 44 })
    );
    assert_eq!((counts.handled.load(SeqCst), COMPUTED.load(SeqCst)), (2, 3));
}

#[tokio::test]
async fn a_repeated_handler_gets_the_first_error_of_a_call() {
    let (backend, counts) = mount(&Arc::new(Semaphore::new(2)));
    let error = Kit::new(backend).write("call", Value::Null).await.unwrap_err();
    assert_eq!((error.public.as_ref(), counts.called.load(SeqCst)), ("the code is used", 1));
}

#[tokio::test]
async fn a_hanging_system_fills_only_the_queue_of_its_mount() {
    let answers = Arc::new(Semaphore::new(0));
    let (backend, counts) = mount(&answers);
    let call = async |backend| Kit::new(backend).write("call", Value::Null).await.unwrap_err().code;
    let hanging = futures_util::future::join_all((0..128).map(|_| call(Arc::clone(&backend))));
    let later = async {
        while counts.called.load(SeqCst) < 128 {
            tokio::task::yield_now().await;
        }
        assert_eq!(call(Arc::clone(&backend)).await, Code::Unavailable);
        assert_eq!(call(mount(&Arc::new(Semaphore::new(1))).0).await, Code::InvalidRequest);
        answers.add_permits(128);
    };
    assert_eq!(tokio::join!(hanging, later).0, [Code::InvalidRequest; 128]);
}

#[tokio::test]
async fn only_writes_compute_after_their_client_has_left() {
    let mut kit = Kit::new(mount(&Arc::new(Semaphore::new(0))).0);
    kit.read("hash").await.unwrap();
    let error = logical::without_client(kit.read("hash")).await.unwrap_err();
    assert_eq!(error.public, logical::client_left().public);
    logical::without_client(kit.write("hash", Value::Null)).await.unwrap();
}
