//! The seeded rounds of a test, and the comparison of a direct instance with a loaded one.

use std::{
    fmt::Debug,
    path::Path,
    time::{Duration, Instant},
};

use plugin_api::{Error, Op, Opened, Result, Settings, Storage, digest};
use plugin_host::{LoadedPlugin, Loader, PluginLimits, PluginSpec, ProviderKind};

use crate::{
    Random,
    script::{ERROR, REPORT, Report},
    values::{ERRORS, Values},
};

/// Number of rounds without an error. They follow one round for each error.
const SUCCESSES: usize = 60;
/// The limit `call_time`. It has more milliseconds than WIT can carry.
const CALL_TIME: Duration = Duration::from_secs(100 * 24 * 3600);
/// The longest error message that the server keeps, in bytes.
const MESSAGE_BYTES_MAX: usize = 1 << 10;

/// The settings and the arguments of one round of a test.
pub(crate) struct Round {
    pub(crate) settings: Settings,
    pub(crate) values: Values,
}

/// Two instances of the scripted provider that have received the same calls.
pub(crate) struct Pair {
    pub(crate) direct: Opened,
    pub(crate) loaded: Opened,
    pub(crate) values: Values,
}

/// The results of one call to both instances.
pub(crate) struct Compared<T> {
    pub(crate) direct: Result<T>,
    pub(crate) loaded: Result<T>,
    /// What the loaded instance has received.
    pub(crate) report: Report,
}

/// Returns the rounds of a test. Prints the seed, which the output of a failed test then shows.
pub(crate) fn rounds() -> impl Iterator<Item = Round> {
    let seed = conformance::seed();
    println!("CONFORMANCE_SEED={seed}");

    let mut random = Random::new(seed);
    (0..ERRORS + SUCCESSES).map(move |number| {
        let mut values = Values::new(random.next_u64());
        let mut settings =
            Settings::new(values.list(|it| (it.text(), it.text())).into_iter().collect());
        settings.set("seed", &random.next_u64().to_string());

        if number < ERRORS {
            settings.set(ERROR, &number.to_string());
        }
        Round { settings, values }
    })
}

/// Loads the scripted provider that is not clustered.
pub(crate) fn load(loader: Loader, kind: ProviderKind) -> LoadedPlugin {
    let path = match loader {
        Loader::Native => testkit::native::scripted(),
        Loader::Wasm => testkit::repository().join("tests/components/scripted.wasm"),
    };
    load_file(&path, kind)
}

pub(crate) fn load_file(path: &Path, kind: ProviderKind) -> LoadedPlugin {
    let spec = PluginSpec {
        kind,
        name: "scripted".to_owned(),
        path: path.to_owned(),
        sha256: Some(digest::sha256(&std::fs::read(path).unwrap())),
        trust_full: true,
        report: None,
        code_cache: Some(testkit::build::code_cache()),
        grants: Vec::new(),
        limits: PluginLimits { call_time: CALL_TIME, ..PluginLimits::default() },
    };
    plugin_host::load(&spec).unwrap()
}

/// Returns a plugin's error as the server keeps it. Its message is one line of limited length.
pub(crate) fn as_logged(mut error: Error) -> Error {
    error.message.truncate(error.message.floor_char_boundary(MESSAGE_BYTES_MAX));
    error.message = error.message.replace(char::is_control, " ");
    error
}

/// Fails unless two values are equal. Shortens them in the message, because some have a megabyte.
#[track_caller]
pub(crate) fn assert_same<T: Debug + PartialEq>(what: &str, direct: &T, loaded: &T) {
    if direct != loaded {
        panic!("{what}\ndirect: {:.2000}\nloaded: {:.2000}", debug(direct), debug(loaded));
    }
}

fn debug(value: &impl Debug) -> String {
    format!("{value:?}")
}

pub(crate) fn storage(opened: &Opened) -> &dyn Storage {
    opened.storage.as_deref().unwrap()
}

pub(crate) async fn report(storage: &dyn Storage) -> Report {
    let entry = storage.get(Op::within(CALL_TIME), REPORT).await.unwrap();
    Report::decode(&entry.unwrap().value)
}

impl Pair {
    /// Makes a call to both instances. Checks that its arguments and its deadline have arrived.
    pub(crate) async fn call<T>(
        &mut self,
        method: &str,
        call: impl AsyncFn(&Opened, Op) -> Result<T>,
    ) -> Compared<T> {
        // The fraction of a millisecond outlasts the start of most calls, so rounding up shows.
        let seconds = self.values.pick(&[60, 3600, u32::MAX.into()]);
        let time = Duration::new(seconds, 500_000);
        let direct = call(&self.direct, Op::within(time)).await.map_err(as_logged);

        let start = Instant::now();
        let loaded = call(&self.loaded, Op::within(time)).await;
        let elapsed = start.elapsed();

        // A deadline is never extended. A native `acquire` keeps a tenth for its answer.
        let report = self.check_arguments(method).await;
        let carried = time.min(Duration::from_millis(u32::MAX.into()));
        let least = (carried / 10 * 9).saturating_sub(elapsed + Duration::from_millis(1));
        let allowed = least.as_nanos()..=time.as_nanos();
        assert!(allowed.contains(&report.remaining), "{method} got {report:?} for {time:?}");

        Compared { direct, loaded, report }
    }

    /// Works like [`call`](Self::call), and checks that the results are equal.
    pub(crate) async fn same<T: Debug + PartialEq>(
        &mut self,
        method: &str,
        call: impl AsyncFn(&Opened, Op) -> Result<T>,
    ) -> Report {
        let Compared { direct, loaded, report } = self.call(method, call).await;
        assert_same(method, &direct, &loaded);
        report
    }

    /// Checks that both instances have received the same arguments.
    pub(crate) async fn check_arguments(&self, method: &str) -> Report {
        let direct = report(storage(&self.direct)).await;
        let loaded = report(storage(&self.loaded)).await;
        assert_eq!(direct.digest, loaded.digest, "an argument of {method} has changed");
        loaded
    }
}
