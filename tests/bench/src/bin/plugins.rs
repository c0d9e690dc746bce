//! Compares bundled, native and WASM storages: `get` of 1 KiB, loading, and memory per instance.
//!
//! `plugins --library FILE.so --component FILE.wasm [--rounds 20]`
//!
//! All three are built from `plugins/examples/storage-rust-mem`. The measurements alternate between
//! them, so that a temporary slowdown of the machine affects all three.

#[expect(unreachable_pub, reason = "it is a crate of its own, and public there")]
#[path = "../../../../plugins/examples/storage-rust-mem/src/lib.rs"]
mod storage_rust_mem;

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use bench::{Args, Error, Result, process::resident};
use bytes::Bytes;
use plugin_api::{Op, Provider, Settings, Storage, digest};
use plugin_host::{PluginLimits, PluginSpec, ProviderKind, load};

/// Number of storage calls in one measurement.
const CALLS: u32 = 20_000;
const VALUE: usize = 1024;
/// Number of plugin instances for measuring memory.
const INSTANCES: usize = 64;

/// A built-in or plugin storage under test, with the average time per call of each round.
struct Form {
    name: &'static str,
    storage: Arc<dyn Storage>,
    rounds: Vec<Duration>,
}

fn main() -> Result<()> {
    let args = Args::parse(&["library", "component", "rounds"])?;
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(1).enable_all().build();
    let runtime = runtime.map_err(Error::io("starting"))?;
    let work = runtime.spawn(async move { run(&args).await });
    let done = runtime.block_on(work);
    done.map_err(Error::unexpected)?
}

async fn run(args: &Args) -> Result<()> {
    let rounds: u32 = args.number("rounds", 20)?;
    let (library, component) = (args.required("library")?, args.required("component")?);
    let native = load(&spec(Path::new(library))?).map_err(Error::unexpected)?;
    let mut loading = Vec::new();
    for _ in 0..5 {
        let start = Instant::now();
        load(&spec(Path::new(component))?).map_err(Error::unexpected)?;
        loading.push(start.elapsed());
    }
    let wasm = load(&spec(Path::new(component))?).map_err(Error::unexpected)?;
    let mut forms = [
        form("bundled", open_storage(&storage_rust_mem::Plugin).await?).await?,
        form("native", open_storage(native.provider.as_ref()).await?).await?,
        form("WASM", open_storage(wasm.provider.as_ref()).await?).await?,
    ];
    for round in 0..=rounds {
        for form in &mut forms {
            let time = measure(form.storage.as_ref()).await?;
            // The first round is a warm-up.
            if round > 0 {
                form.rounds.push(time);
            }
        }
    }
    let memory = memory(wasm.provider.as_ref()).await?;
    show(&forms, best(&loading), memory)
}

fn spec(path: &Path) -> Result<PluginSpec> {
    let bytes = fs::read(path).map_err(Error::io("reading a plugin"))?;
    Ok(PluginSpec {
        kind: ProviderKind::Storage,
        name: "measured".to_owned(),
        path: PathBuf::from(path),
        sha256: Some(digest::sha256(&bytes)),
        trust_full: true,
        report: None,
        code_cache: None,
        grants: Vec::new(),
        limits: PluginLimits::default(),
    })
}

async fn open_storage(provider: &dyn Provider) -> Result<Arc<dyn Storage>> {
    let opened = provider.open(Settings::new(BTreeMap::new())).await.map_err(Error::unexpected)?;
    opened.storage.ok_or_else(|| Error::Unexpected("the plugin is not a storage".to_owned()))
}

async fn form(name: &'static str, storage: Arc<dyn Storage>) -> Result<Form> {
    for number in 0..100 {
        let value = Bytes::from(vec![7; VALUE]);
        storage.put(op(), &key(number), value).await.map_err(Error::unexpected)?;
    }
    Ok(Form { name, storage, rounds: Vec::new() })
}

/// Returns the average time per storage call.
async fn measure(storage: &dyn Storage) -> Result<Duration> {
    let keys: Vec<String> = (0..100).map(key).collect();
    let op = op();
    let start = Instant::now();
    for key in keys.iter().cycle().take(CALLS as usize) {
        let entry = storage.get(op, key).await.map_err(Error::unexpected)?;
        if entry.map(|entry| entry.value.len()) != Some(VALUE) {
            return Err(Error::Unexpected(format!("{key}: the storage returned another value")));
        }
    }
    Ok(start.elapsed() / CALLS)
}

/// Returns the resident memory per plugin instance after one call, in MiB.
async fn memory(provider: &dyn Provider) -> Result<f64> {
    let mut all = Vec::with_capacity(INSTANCES);
    let before = resident(std::process::id())?;
    for _ in 0..INSTANCES {
        let storage = open_storage(provider).await?;
        storage.get(op(), "a").await.map_err(Error::unexpected)?;
        all.push(storage);
    }
    let after = resident(std::process::id())?;
    for storage in all {
        storage.close().await.map_err(Error::unexpected)?;
    }
    Ok((after - before) / INSTANCES as f64)
}

fn show(forms: &[Form], loading: Duration, memory: f64) -> Result<()> {
    use std::io::Write as _;
    let mut out = std::io::stdout().lock();
    let bundled = forms.first().map(|form| best(&form.rounds)).unwrap_or_default();
    let mut text = String::from(
        "\n| get of 1 KiB | ns/call, best round | median round | over bundled |\n|---|--:|--:|--:|\n",
    );
    for form in forms {
        let (best, median) = (best(&form.rounds), median(&form.rounds));
        let over = best.saturating_sub(bundled).as_nanos();
        let (best, median) = (best.as_nanos(), median.as_nanos());
        text.push_str(&format!("| {} | {best} | {median} | {over} |\n", form.name));
    }
    let loading = loading.as_secs_f64() * 1_000.0;
    text.push_str(&format!(
        "\n| figure | value |\n|---|--:|\n| loading the component | {loading:.1} ms |\n\
         | a warm instance | {memory:.2} MiB |\n"
    ));
    out.write_all(text.as_bytes()).map_err(Error::io("writing"))
}

fn best(times: &[Duration]) -> Duration {
    times.iter().min().copied().unwrap_or_default()
}

fn median(times: &[Duration]) -> Duration {
    let mut sorted = times.to_vec();
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied().unwrap_or_default()
}

fn key(number: u32) -> String {
    format!("measured/{number}")
}

fn op() -> Op {
    Op::within(Duration::from_secs(600))
}
