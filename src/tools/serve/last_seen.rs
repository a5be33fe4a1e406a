//! Remembers when the server last received data from each gateway, even across restarts.
//!
//! The node keeps each gateway's last-seen time only in memory. This module saves the last-seen
//! times to a file in the data folder. The times are purely informational, so they do not go
//! through the Raft log. The server saves the gateways' last-seen times every 20 s and before
//! shutting down. The file lets a restarted node show when a gateway was last seen, even if that
//! gateway is now offline.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use api::wire::{GatewayState, ListQuery};
use api::{Api, Credentials, Outcome, ops};
use clock::WallTime;
use runtime::data_folder::LAST_SEEN_FILE;

/// Interval at which the gateways' last-seen times are saved to disk.
const NOTE_EVERY: Duration = Duration::from_secs(20);
/// Number of gateways to request from the node per page.
const PAGE: u32 = 1_000;
/// Maximum number of gateways whose last-seen time the server remembers.
const GATEWAYS_MAX: usize = 100_000;

/// Maps each gateway to the time at which the server last received data from it. The map survives
/// restarts.
#[derive(Debug)]
pub(crate) struct LastSeen {
    file: PathBuf,
    known: Mutex<BTreeMap<String, WallTime>>,
}

impl LastSeen {
    /// Loads the gateways' last-seen times from the data folder. A missing file is treated as
    /// empty.
    pub(crate) fn read(folder: &Path) -> Self {
        let file = folder.join(LAST_SEEN_FILE);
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

    /// Periodically saves the gateways' last-seen times while a node is running.
    pub(crate) async fn save_periodically(&self, api: &Api) -> Infallible {
        loop {
            tokio::time::sleep(NOTE_EVERY).await;
            self.note(api).await;
        }
    }

    /// Asks the node when it last heard from each gateway, and saves the times to disk if any have
    /// changed.
    pub(crate) async fn note(&self, api: &Api) {
        let mut offset = 0;
        let mut has_changed = false;
        loop {
            let query = ListQuery {
                limit: PAGE,
                offset,
                order_by: "LAST_SEEN_AT".to_owned(),
                order_by_desc: true,
                ..ListQuery::default()
            };
            let result = api.call(Credentials::Local, ops::ListGateways(query).into()).await;
            let Ok(Outcome::Gateways(page)) = result else { break };
            let before = offset;
            let mut known = self.known();
            for (gateway, at) in page.result.into_iter().filter_map(|one| {
                let at = one.last_seen_at?;
                Some((one.gateway_id, at))
            }) {
                let is_new = known.get(&gateway).is_none_or(|known| *known < at);
                if is_new && (known.len() < GATEWAYS_MAX || known.contains_key(&gateway)) {
                    known.insert(gateway, at);
                    has_changed = true;
                    offset += 1;
                }
            }
            // The node sorts the gateways by last-seen time, most recent first. If any gateway on
            // this page has an unchanged last-seen time, skip the remaining pages. Gateways that
            // were seen since the previous check sort first, so later pages contain no updates.
            if offset - before < PAGE {
                break;
            }
        }
        if has_changed {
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

    /// Fills in missing last-seen times in a gateway API response, using the saved times. If the
    /// response already has a last-seen time for a gateway, that time is left unchanged.
    pub(crate) fn complete(&self, mut outcome: Outcome) -> Outcome {
        let complete = |id: &str, created_at, seen: &mut Option<_>, state: &mut GatewayState| {
            // An earlier time is that of a former registration.
            if seen.is_none()
                && let Some(at) = self.known().get(id).filter(|at| Some(**at) >= created_at)
            {
                (*seen, *state) = (Some(*at), GatewayState::Offline);
            }
        };
        if let Outcome::Gateway(one) = &mut outcome {
            complete(
                &one.gateway.gateway_id,
                one.created_at,
                &mut one.last_seen_at,
                &mut one.state,
            );
        }
        if let Outcome::Gateways(list) = &mut outcome {
            for one in &mut list.result {
                complete(&one.gateway_id, one.created_at, &mut one.last_seen_at, &mut one.state);
            }
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use api::wire::{GatewayDetails, GatewayListItem, List};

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
