//! Remembers when the server last received data from each gateway, also after a restart.
//!
//! The node itself keeps the times of gateway data only in memory. The times are stored in a file
//! of the data folder and not in the log, because no decision depends on them. The server writes
//! this file every 20 s and before a stop. Without the file, the node cannot show when gateways
//! sent data before its start.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clock::WallTime;
use host::service::Handle;
use node::api::wire::{GatewayState, ListQuery};
use node::api::{Credentials, Operation, Outcome};

use crate::world::RealWorld;

/// Name of the file with the times. Each line contains the EUI of a gateway and a time in
/// microseconds since 1970.
const FILE: &str = "gateways.seen";
/// Time between two updates of the file.
const NOTE_EVERY: Duration = Duration::from_secs(20);
/// Number of gateways that the node returns in one answer.
const PAGE: u32 = 1_000;
/// Maximum number of gateways for which the server remembers when it last heard them.
const GATEWAYS_MAX: usize = 100_000;

/// The time at which the server last received data from each gateway, in this run or in an earlier
/// one.
#[derive(Debug)]
pub(crate) struct LastSeen {
    file: PathBuf,
    known: Mutex<BTreeMap<String, WallTime>>,
}

impl LastSeen {
    /// Reads the file with the times from the data folder, if there is one.
    pub(crate) fn read(folder: &Path) -> Self {
        let file = folder.join(FILE);
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        let line = |line: &str| {
            let (gateway, micros) = line.split_once(' ')?;
            Some((gateway.to_owned(), WallTime::from_unix_micros(micros.parse().ok()?)))
        };
        let known = text.lines().filter_map(line).take(GATEWAYS_MAX).collect();
        Self { file, known: Mutex::new(known) }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<String, WallTime>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the file with the times regularly while a node runs.
    pub(crate) async fn keep(&self, node: &Handle<RealWorld>) {
        loop {
            tokio::time::sleep(NOTE_EVERY).await;
            self.note(node).await;
        }
    }

    /// Asks the node from which gateways it has received data since the last update, and updates
    /// the file.
    pub(crate) async fn note(&self, node: &Handle<RealWorld>) {
        let mut offset = 0;
        let mut has_news = false;
        loop {
            let query = ListQuery {
                limit: PAGE,
                offset,
                order_by: "LAST_SEEN_AT".to_owned(),
                order_by_desc: true,
                ..ListQuery::default()
            };
            let asked = node.call(Credentials::Local, Operation::ListGateways(query)).await;
            let Ok(Outcome::Gateways(page)) = asked else { break };
            let before = offset;
            let mut known = self.known();
            for (gateway, at) in page.result.into_iter().filter_map(|one| {
                let at = one.last_seen_at?;
                Some((one.gateway_id, at))
            }) {
                let is_new = known.get(&gateway).is_none_or(|known| *known < at);
                if is_new && (known.len() < GATEWAYS_MAX || known.contains_key(&gateway)) {
                    known.insert(gateway, at);
                    has_news = true;
                    offset += 1;
                }
            }
            // The node lists the gateways by the time of their last data, with the latest first. If
            // this page contains a time that is not new, the later pages contain no new times.
            if offset - before < PAGE {
                break;
            }
        }
        if has_news {
            self.write();
        }
    }

    fn write(&self) {
        let mut text = String::new();
        for (gateway, at) in self.known().iter() {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{gateway} {}", at.unix_micros());
        }
        let fresh = self.file.with_extension("tmp");
        let written =
            std::fs::write(&fresh, text).and_then(|()| std::fs::rename(&fresh, &self.file));
        if let Err(error) = written {
            tracing::debug!(%error, "cannot write down when gateways were last heard");
        }
    }

    /// Completes an answer about gateways with times from before the node's start.
    pub(crate) fn complete(&self, mut outcome: Outcome) -> Outcome {
        let complete = |id: &str, seen: &mut Option<WallTime>, state: &mut GatewayState| {
            if seen.is_none()
                && let Some(at) = self.known().get(id)
            {
                (*seen, *state) = (Some(*at), GatewayState::Offline);
            }
        };
        if let Outcome::Gateway(one) = &mut outcome {
            complete(&one.gateway.gateway_id, &mut one.last_seen_at, &mut one.state);
        }
        if let Outcome::Gateways(list) = &mut outcome {
            for one in &mut list.result {
                complete(&one.gateway_id, &mut one.last_seen_at, &mut one.state);
            }
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use node::api::wire::{GatewayDetails, GatewayListItem, List};

    use super::*;

    #[test]
    fn a_gateway_that_is_silent_since_the_start_was_seen_before_it() {
        let folder = std::env::temp_dir().join(format!("tern-seen-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let seen = LastSeen::read(&folder);
        seen.known().insert("0016c001ff10a235".to_owned(), WallTime::from_unix_secs(1_000));
        seen.write();
        let seen = LastSeen::read(&folder);
        let item = |id: &str| GatewayListItem { gateway_id: id.into(), ..Default::default() };
        let mut live = item("0016c001ff10a235");
        live.last_seen_at = Some(WallTime::from_unix_secs(2_000));
        let result = vec![item("0016c001ff10a235"), item("0016c001ff10a236"), live];
        let Outcome::Gateways(list) =
            seen.complete(Outcome::Gateways(List { total_count: 3, result }))
        else {
            panic!("another answer");
        };
        let times: Vec<_> = list.result.iter().map(|one| one.last_seen_at).collect();
        let at = |seconds| Some(WallTime::from_unix_secs(seconds));
        assert_eq!(times, [at(1_000), None, at(2_000)]);
        assert_eq!(list.result[0].state, GatewayState::Offline);
        let mut one = GatewayDetails::default();
        one.gateway.gateway_id = "0016c001ff10a235".to_owned();
        let Outcome::Gateway(one) = seen.complete(Outcome::Gateway(Box::new(one))) else {
            panic!("another answer");
        };
        assert_eq!(one.last_seen_at, at(1_000));
        std::fs::remove_dir_all(folder).unwrap();
    }
}
