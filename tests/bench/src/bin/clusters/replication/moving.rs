//! Measures `operator move`: the time for its preparation, and the pause of writes at its switch.

use std::time::{Duration, Instant};

use bench::{Error, Load, Result};
use tokio::{task::spawn_blocking, time::sleep};

use super::{SECRETS, copy, load, start_filled};
use crate::{
    Plan,
    cluster::{Cluster, child_command},
    table::print_value,
};

/// Duration of the load around a switch. It must outlast the checks that precede the switch.
const LOAD_TIME: Duration = Duration::from_secs(20);
/// Time from the start of that load to the switch. It includes the warm-up.
const LEAD_TIME: Duration = Duration::from_secs(2);
/// Writes per second. A fixed rate counts the wait of each write that is due during the pause.
const RATE: f64 = 500.0;

/// Compares the pause of a small cluster with that of a large one.
pub(super) async fn measure(plan: &Plan) -> Result<()> {
    let entries = copy::entries(plan);
    let ((small, _), (large, time)) = (pause(plan, SECRETS).await?, pause(plan, entries).await?);
    let time = format!("{:.0} s", time.as_secs_f64());
    print_value(&format!("move of {entries} entries: checks, copy and comparison"), &time, "")?;
    let result = format!("{large:.0} ms; {small:.0} ms with {SECRETS} entries");
    print_value(&format!("move of {entries} entries: longest wait of a write"), &result, "≤ 1 s")
}

/// Moves a cluster while clients write to its old address. Returns their longest wait in
/// milliseconds, and the time of the preparation.
async fn pause(plan: &Plan, entries: usize) -> Result<(f64, Duration)> {
    let old = start_filled(&plan.binary, 1).await?;
    copy::add_entries(&old, entries).await?;
    let new = Cluster::start(&plan.binary, None, 1, false).await?;
    new.active()?.request("DELETE", "/v1/sys/mounts/kv", &new.token, "").await?;
    let start = Instant::now();
    run_move(plan, &old, &new, "-prepare").await?;
    let preparation = start.elapsed();

    let writes =
        Load { duration: LOAD_TIME, rate: Some(RATE), ..load(plan, &old, old.active()?, "PUT") };
    let switch = async {
        sleep(LEAD_TIME).await;
        run_move(plan, &old, &new, "-skip-compare").await.map(|()| Instant::now())
    };
    let loaded = async { writes.run().await.map(|outcome| (outcome, Instant::now())) };
    let (switched, (outcome, ended)) = tokio::try_join!(switch, loaded)?;
    if switched > ended {
        return Err(Error::Unexpected("the load has ended before the switch".to_owned()));
    }
    Ok((outcome.max / 1000.0, preparation))
}

async fn run_move(plan: &Plan, old: &Cluster, new: &Cluster, flag: &str) -> Result<()> {
    let mut command = child_command(&plan.binary);
    command.args(["operator", "move", "-yes", flag]).env("STRONGROOM_TOKEN", &old.token);
    command.arg(format!("-address=http://{}", old.active()?.target.address));
    command.arg(format!("-to=http://{}", new.active()?.target.address));
    command.arg(format!("-to-token={}", new.token));
    let ended = spawn_blocking(move || command.output()).await;
    let output = ended.map_err(|error| Error::Unexpected(error.to_string()))?;
    let output = output.map_err(Error::io("running operator move"))?;
    let failure = || Error::Unexpected(String::from_utf8_lossy(&output.stderr).into_owned());
    output.status.success().then_some(()).ok_or_else(failure)
}
