//! Runs the script of a payload codec for a task that can wait.

use clock::Duration;
use codec::{Job, Report};

use crate::env::runtime::{AsyncRuntime as _, Runtime, once};
use crate::env::world::World;
use crate::raft::machine::respond;

/// The pause after a script has found no turn.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

/// Asks until the script has had its turn.
pub(crate) async fn run(world: &dyn World, job: &Job) -> Report {
    loop {
        let (to, report) = once();
        world.run_script(job.clone(), Box::new(move |it| respond(to, it)));
        let report = report.await.unwrap_or_else(|_| Report::failed("the node stops"));
        if !report.is_busy {
            return report;
        }
        Runtime::sleep(AGAIN_AFTER).await;
    }
}
