//! Runs the conformance suite on a provider.

use ::storage::ProviderLimits;
use conformance::{
    CaseOutcome, Class, Exception, ListedCase, Options, ProgressLines, Report, ha_lock, loaded,
    seal, storage,
};
use plugin_api::Capabilities;
use plugin_host::ProviderKind;

use crate::{
    blobs,
    cluster::{
        self, Plan, Scenario,
        one_server::{self, OneServer},
    },
    error::{Error, Result},
    factory::Factory,
    fitness::{self, Facts, Invocation},
    kill,
    log::Log,
    restart::{self, Restart},
    runtime,
    subject::{Subject, Target},
    test_options::TestOptions,
};

const LIMITS_CASE: ListedCase =
    ListedCase { id: "S12", title: "the declared limits suffice for a server" };
const COPY_CASE: ListedCase =
    ListedCase { id: "D06", title: "another copy of the file reads the data" };

/// Runs the conformance suite on all contracts of a provider.
pub fn test(target: &Target, options: &TestOptions) -> Result<Report> {
    let suite_options = suite_options(options)?;
    check_service_flags(options)?;
    // These are the blobs of earlier versions of a seal, which this version must decrypt.
    let golden = options.blobs.as_deref().map(blobs::load).transpose()?.unwrap_or_default();
    let log = Log::start();

    runtime::block_on(async {
        let mut subject = Subject::load(target)?;

        // Some cases start this command again, and the new process does only one of these jobs.
        if let Some(file) = kill::job_file() {
            let failed = kill::run_job(&mut subject, &file).await;
            failed.map_err(|error| Error::new(error.to_string()))?;
        }
        if let Some(file) = restart::sample_file() {
            return Ok(restart::write_sample(&subject, &file).await);
        }

        let about = subject.about.clone();
        check_setting_names(&subject, options)?;
        let factory =
            Factory::new(subject, Restart::of(target), options.clone(), log, golden).await;
        let factory = factory.map_err(|error| {
            Error::new(format!("{} cannot be opened: {error} ({:?})", about.name, error.kind))
        })?;

        let report = run(target, &factory, &suite_options).await;
        factory.close().await;
        let mut report = report?;
        if report.cases.is_empty() {
            return Err(no_case_selected(&suite_options, &about.name));
        }

        report.subject = about;
        let address = options.address_setting.as_ref().and_then(|it| factory.subject().address(it));
        let facts = Facts {
            has_service: factory.has_service(),
            is_local: factory.subject().is_local(),
            lacks_kill: !factory.has_killed(),
            uses_https: address.is_some_and(|address| address.starts_with("https://")),
        };
        report.fitness = fitness::of(&report, facts, &Invocation { target, options });
        Ok(report)
    })
}

/// Returns the selected cases, sorted by their IDs. With a target, returns only those for its kind of
/// provider, which is not opened.
pub fn list_cases(target: Option<&Target>, options: &TestOptions) -> Result<Vec<ListedCase>> {
    let options = Options { progress: ProgressLines::default(), ..suite_options(options)? };
    runtime::block_on(async {
        let subject = target.map(Subject::load).transpose()?;
        let scenarios = Scenario::all(subject.as_ref().is_none_or(Subject::is_clustered));

        let mut cases = conformance::cases(&options).await;
        cases.extend([LIMITS_CASE, COPY_CASE, one_server::CASE]);
        cases.extend(scenarios.iter().map(|scenario| scenario.case()));
        cases.retain(|case| options.selects(case.id));
        cases.retain(|case| subject.as_ref().is_none_or(|subject| applies(case.id, subject)));
        cases.sort_by_key(|case| case.id);

        if cases.is_empty() {
            let provider = subject.as_ref().map_or("any provider", |it| it.about.name.as_str());
            return Err(no_case_selected(&options, provider));
        }
        Ok(cases)
    })
}

/// Reports whether a run on this provider can include a case.
///
/// The first letter of the ID is the group: `A` for plugin files, `R` for one server, `N` for
/// three nodes, `K` for seals, and `H` for HA locks. A storage backend may have an HA lock. All other
/// groups test a storage.
fn applies(id: &str, subject: &Subject) -> bool {
    let is_file = subject.file().is_some();
    match id.chars().next() {
        Some('A') => is_file,
        Some('R') => one_server::applies_to(subject),
        Some('N') => true,
        Some('K') => subject.kind() == ProviderKind::Seal,
        Some('H') => subject.kind() != ProviderKind::Seal,
        _ => subject.kind() == ProviderKind::Storage && (is_file || id != COPY_CASE.id),
    }
}

/// Returns the error for a run that has tested nothing, and so must not count as a success.
fn no_case_selected(options: &Options, provider: &str) -> Error {
    Error::new(format!(
        "\"{}\" matches no case for {provider}; set -only or CONFORMANCE_ONLY to case IDs such as S01, \
         or to groups such as S (storage), H (HA lock) or K (seal); -list shows all, and N needs -cluster",
        options.only.join(",")
    ))
}

/// Refuses flags about the service that contradict or lack each other.
fn check_service_flags(options: &TestOptions) -> Result<()> {
    let can_end = options.stop_command.is_some() || options.kill_command.is_some();
    if can_end != options.start_command.is_some() {
        return Err(Error::new(
            "-stop-command and -kill-command need -start-command, and -start-command needs one of them",
        ));
    }
    if options.disable_command.is_some() != options.enable_command.is_some() {
        return Err(Error::new("-disable-command and -enable-command need each other; set both"));
    }
    if options.no_service && (can_end || options.address_setting.is_some()) {
        return Err(Error::new("-no-service contradicts the flags that name a service; remove it"));
    }
    Ok(())
}

/// Refuses flags that name a setting which the provider's stanza lacks.
fn check_setting_names(subject: &Subject, options: &TestOptions) -> Result<()> {
    match &options.address_setting {
        Some(name) if subject.address(name).is_none() => Err(Error::new(format!(
            "-address-setting={name}: the stanza of {} in -config has no such setting; add it",
            subject.about.name
        ))),
        _ => Ok(()),
    }
}

/// Runs the cases of each contract that the provider implements, and then those with real servers.
/// Returns one report for all of them.
async fn run(target: &Target, factory: &Factory, options: &Options) -> Result<Report> {
    let opened = factory.opened().await.map_err(|error| Error::new(error.to_string()))?;
    let declared = opened.storage.as_ref().map(|storage| storage.capabilities());
    let has_lock = opened.ha_lock.is_some();
    let has_seal = opened.seal.is_some();

    let plan = factory
        .options()
        .cluster
        .then(|| Plan::of_cluster(target, factory, &opened))
        .transpose()?;
    if let Some(plan) = &plan {
        // The author learns of this before the other cases have taken their time.
        cluster::ensure_unused(plan, factory).await?;
    }
    let one_server = OneServer::prepare(target, factory, &opened, options).await;
    // Some cases reopen the provider, and must have the only handle.
    drop(opened);

    // A run that cannot decide must not put the load of a full run on somebody's data by default.
    let cannot_decide = one_server.as_ref().is_some_and(OneServer::is_skipped);
    let is_quick = cannot_decide && options.only.is_empty() && !factory.options().names_class();
    let class = if is_quick { Class::Quick } else { options.class };
    let options = &Options { class, ..options.clone() };

    let mut whole: Option<Report> = None;
    let mut add = |report: Report| match &mut whole {
        None => whole = Some(report),
        Some(whole) => whole.append(report),
    };
    if let Some(declared) = declared {
        add(storage::run(factory, options).await);
        add(limits_case(factory.subject(), declared, options).await);
        if factory.is_loaded() && !factory.options().volatile {
            add(copy_case(factory, options).await);
        }
    }
    if has_lock {
        add(ha_lock::run(factory, options).await);
    }
    if has_seal {
        add(seal_cases(factory, options).await?);
    }
    if factory.is_loaded() {
        add(loaded::run(factory, options).await);
    }

    if declared.is_some() && has_lock {
        delete_keys_of_run(factory, options).await;
    }
    let mut whole = whole.ok_or_else(|| {
        Error::new("the provider opened neither a storage nor an HA lock nor a seal")
    })?;

    // Servers start only on a storage that looks empty. If reads (`S`) or listings (`L`) are wrong,
    // it can look empty although it has data. An excuse does not make them right.
    let may_hide_data = whole.cases.iter().any(|case| {
        let is_wrong = matches!(case.outcome, CaseOutcome::Fail(_) | CaseOutcome::Excused { .. });
        is_wrong && case.warning().is_none() && case.id.starts_with(['S', 'L'])
    });
    if let Some(one_server) = one_server {
        whole.append(one_server.run(factory, options, may_hide_data).await?);
    }

    if !may_hide_data && let Some(plan) = plan {
        let scenarios = Scenario::all(factory.subject().is_clustered());
        for scenario in scenarios {
            whole.append(cluster::run(*scenario, &plan, factory, options).await?);
        }

        // The rules that one node cannot test have now been tested.
        if scenarios.iter().all(|scenario| options.selects(scenario.case().id)) {
            whole.untested_rules.retain(|rule| rule.why != conformance::ONE_NODE);
        }
    }
    Ok(whole)
}

/// Deletes the entries that the cases have left in the storage, if the HA lock is built on it.
async fn delete_keys_of_run(factory: &Factory, options: &Options) {
    let deleted = match storage::Factory::open(factory).await {
        Ok(opened) => storage::delete_keys_of_run(&*opened, options).await,
        Err(error) => Err(error.to_string()),
    };

    if let Err(why) = deleted {
        tracing::warn!("cannot delete the keys of this run below conformance/: {why}");
    }
}

/// Runs the cases for a seal. With `-blobs`, saves the blobs of this version if no case has failed.
/// The run must include `K06`, which decrypts the blobs of earlier versions.
async fn seal_cases(factory: &Factory, options: &Options) -> Result<Report> {
    let report = seal::run(factory, options).await;

    if let Some(directory) = &factory.options().blobs
        && report.failures().next().is_none()
    {
        if report.cases.iter().all(|case| case.id != "K06") {
            tracing::warn!("no blobs are saved, because K06 has not run; add it to -only");
            return Ok(report);
        }

        let seal =
            seal::Factory::open(factory).await.map_err(|error| Error::new(error.to_string()))?;
        blobs::save(directory, &factory.subject().about.version, &*seal).await?;
    }
    Ok(report)
}

/// Runs [`LIMITS_CASE`], which fails for the limits with which a server refuses to initialize.
async fn limits_case(subject: &Subject, declared: Capabilities, options: &Options) -> Report {
    let limits = ProviderLimits::new(&subject.about.name, subject.declaration());
    let body = async { limits.check(declared) };
    conformance::run_case(options, LIMITS_CASE.id, LIMITS_CASE.title, body).await
}

/// Runs [`COPY_CASE`], which detects a plugin that keeps its data only in memory.
async fn copy_case(factory: &Factory, options: &Options) -> Report {
    let body = async {
        match factory.copy_reads_data().await {
            Ok(true) => Ok(()),
            Ok(false) => Err("the data is only in the memory of the plugin; add -volatile".into()),
            Err(error) => Err(format!("unexpected error {:?}: {error}", error.kind)),
        }
    };
    conformance::run_case(options, COPY_CASE.id, COPY_CASE.title, body).await
}

/// Returns the options of the suite. Flags override its environment variables.
fn suite_options(options: &TestOptions) -> Result<Options> {
    let mut suite_options = Options::from_environment();
    if let Some(seed) = options.seed {
        suite_options.seed = seed;
    }

    if !options.only.is_empty() {
        suite_options.only.clone_from(&options.only);
    }
    suite_options.class = options.class_of_run(&suite_options)?;

    // With `-cluster`, the group `N` also runs if `-only` names none of its cases.
    let names_nodes = suite_options.only.iter().any(|name| name.starts_with('N'));
    if options.cluster && !suite_options.only.is_empty() && !names_nodes {
        suite_options.only.push("N".to_owned());
    }

    suite_options.progress = options.progress.clone();
    for (id, reason) in &options.exceptions {
        if reason.trim().is_empty() {
            return Err(Error::new(format!("-except={id}: give the reason why it may fail")));
        }
        let exception = Exception { id: id.clone(), reason: reason.clone() };
        suite_options.exceptions.push(exception);
    }
    Ok(suite_options)
}
