//! Decides for whom a script is not run, after it has had to be killed.
//!
//! Mostly one payload has hit an endless loop, and only its device is left out for a while. A
//! script that hangs for all would keep its tenant's turn busy, so it is not run for any.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use codec::{Job, Scope};

use crate::process::is_same;

const SUSPENDED_FOR: Duration = Duration::from_secs(60);
/// A script is at fault itself if it was killed for so many devices, and has worked for none since.
const DEVICES_IN_A_ROW: usize = 3;

type Device = Option<[u8; 8]>;

struct Kills {
    script: Arc<str>,
    at: BTreeMap<Device, Instant>,
    in_a_row: BTreeSet<Device>,
}

#[derive(Default)]
pub(crate) struct Suspensions(BTreeMap<Scope, Kills>);

impl Suspensions {
    /// Returns why a job is not run, if it is not.
    pub(crate) fn refusal(&self, now: Instant, job: &Job) -> Option<String> {
        let kills = self.0.get(&job.scope).filter(|kills| is_same(&kills.script, &job.script))?;
        let (at, whom) = match kills.in_a_row.len() >= DEVICES_IN_A_ROW {
            true => (kills.at.values().max()?, ""),
            false => (kills.at.get(&job.device)?, " for this device"),
        };
        let seconds = SUSPENDED_FOR.as_secs();
        (now < *at + SUSPENDED_FOR).then(|| {
            format!("the script is not run{whom} for {seconds} s, because it had to be killed")
        })
    }

    pub(crate) fn note_kill(&mut self, now: Instant, job: &Job) {
        if job.scope == Scope::Trial {
            return;
        }
        self.0.retain(|scope, kills| {
            kills.at.retain(|_, at| now < *at + SUSPENDED_FOR);
            !kills.at.is_empty() && (*scope != job.scope || is_same(&kills.script, &job.script))
        });
        let kills = self.0.entry(job.scope).or_insert_with(|| Kills {
            script: Arc::clone(&job.script),
            at: BTreeMap::new(),
            in_a_row: BTreeSet::new(),
        });
        kills.at.insert(job.device, now);
        kills.in_a_row.insert(job.device);
    }

    /// Call this when a script has ended by itself.
    pub(crate) fn note_end(&mut self, job: &Job) {
        self.0.get_mut(&job.scope).into_iter().for_each(|kills| kills.in_a_row.clear());
    }
}

#[cfg(test)]
mod tests {
    use codec::{Input, Task};

    use super::*;

    fn job(device: u8) -> Job {
        Job {
            scope: Scope::Profile { tenant: [1; 16], profile: [2; 16] },
            script: "while (true) {}".into(),
            input: Input { task: Task::Compile, variables: BTreeMap::new(), unix_ms: 0 },
            device: Some([device; 8]),
            is_urgent: false,
            quota: None,
        }
    }

    #[test]
    fn a_kill_costs_only_its_device_while_the_script_works_for_others() {
        let (mut suspensions, now) = (Suspensions::default(), Instant::now());
        for device in 1..=5 {
            suspensions.note_kill(now, &job(device));
            suspensions.note_end(&job(0));
        }
        assert_eq!(suspensions.refusal(now, &job(0)), None);
        assert!(suspensions.refusal(now, &job(1)).is_some());
        assert_eq!(suspensions.refusal(now + SUSPENDED_FOR, &job(1)), None);
    }

    #[test]
    fn a_script_that_hangs_for_all_is_not_run_until_it_is_changed() {
        let (mut suspensions, now) = (Suspensions::default(), Instant::now());
        (1..=3).for_each(|device| suspensions.note_kill(now, &job(device)));
        assert!(suspensions.refusal(now, &job(0)).is_some());
        assert_eq!(suspensions.refusal(now, &Job { script: "".into(), ..job(1) }), None);
    }
}
