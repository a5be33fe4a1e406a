//! Answers a node that merges its data into this cluster, and proposes what it brings.

use mac::Sealed;
use secrets::{Vault, aad_root, aad_session};
use store::limits::MERGE_ITEMS_MAX;
use store::{Command, MergedDevice, Reply, RequestId, State};

use crate::env::world::World;
use crate::peer::Peers;
use crate::peer::message::merge::{Fingerprint, FingerprintPage, MergeRequest};
use crate::peer::message::{Rejection, Response};
use crate::peer::rpc::MemberContext;
use crate::recovery::after_removal;
use crate::storage::missing_events::missing_events_of;
use crate::storage::{StorageError, read_records};

/// Maximum number of fingerprints in one response.
const PAGE_EVENTS: usize = 1_000;

impl MemberContext {
    /// Handles one step of a merge.
    pub(crate) async fn merge(
        &self,
        peers: &Peers,
        step: MergeRequest,
    ) -> Result<Response, Rejection> {
        if let MergeRequest::Buffered(records) = step {
            return after_removal::receive(self, records).await;
        }
        if !self.read_barrier(peers).await {
            return Err(Rejection::NoQuorum);
        }
        let state = self.with_state(State::clone).await.ok_or(Rejection::NotReady)?;
        let (command, response) = match step {
            MergeRequest::Buffered(_) => unreachable!("handled before the read barrier"),
            MergeRequest::Fingerprints { from } => return self.fingerprints(&state, from),
            MergeRequest::Devices { devices, .. } if devices.len() > MERGE_ITEMS_MAX => {
                return Err(Rejection::Because("too many devices in one step".to_owned()));
            }
            MergeRequest::Devices { data_key, mut devices } => {
                let keys =
                    Resealer { world: peers.world(), theirs: &data_key.0, ours: &self.data_key };
                if devices.iter_mut().any(|device| keys.reseal_device(device, &state).is_none()) {
                    return Err(Rejection::Because(
                        "the data key does not open the keys".to_owned(),
                    ));
                }
                (Command::MergeDevices(devices), Response::Yes)
            }
            MergeRequest::MulticastFCnts(all) => {
                let merge = store::multicast::MulticastCommand::MergeFCnts(all);
                (Command::Multicast(Box::new(merge)), Response::Yes)
            }
            MergeRequest::Events { merges, is_related, mut records } => {
                records
                    .retain(|record| is_related || state.device(record.device.dev_eui).is_some());
                let response = Response::Merged(records.len() as u64);
                if records.is_empty() {
                    return Ok(response);
                }
                (Command::MergeEvents { merges, events: records }, response)
            }
        };
        let mut request = [0; 16];
        request.copy_from_slice(&peers.world().seed()[..16]);
        match self.commit(RequestId(request), command).await {
            Some(Reply::Refused(refusal)) => Err(Rejection::Because(refusal.to_string())),
            Some(_) => Ok(response),
            None => Err(Rejection::NoQuorum),
        }
    }

    fn fingerprints(&self, state: &State, from: u64) -> Result<Response, Rejection> {
        let unreadable = |error: StorageError| Rejection::Because(error.to_string());
        let database = self.disk.database();
        if missing_events_of(database).map_err(unreadable)?.is_some() {
            return Err(Rejection::Because(
                "it still fetches events from other members".to_owned(),
            ));
        }
        let bounds = (state.first_event(), state.next_event());
        let from = from.max(bounds.0);
        let records = read_records(database.events(from, PAGE_EVENTS)).map_err(unreadable)?;
        Ok(Response::Fingerprints(Box::new(FingerprintPage {
            merges: state.event_merges(),
            bounds,
            fingerprints: records.iter().map(Fingerprint::of).collect(),
            until: records.last().map_or(from, |record| record.sequence + 1),
        })))
    }
}

/// Turns keys that are sealed with another cluster's data key into keys of this cluster.
struct Resealer<'a> {
    world: &'a dyn World,
    theirs: &'a [u8; 32],
    ours: &'a [u8; 32],
}

impl Resealer<'_> {
    fn reseal_device(&self, device: &mut MergedDevice, state: &State) -> Option<()> {
        let (dev_eui, known) = (device.dev_eui, state.device(device.dev_eui));
        if let Some(keys) = &mut device.keys {
            let root = known.and_then(|known| Some(&known.keys.as_ref()?.nwk_key));
            keys.nwk_key = self.reseal(&aad_root(dev_eui), &keys.nwk_key, root)?;
            (keys.app_key, keys.gen_app_key) = (None, None);
        }
        for session in device.session.iter_mut().chain(&mut device.pending_session) {
            let all = known.into_iter().flat_map(|one| one.sessions.current_and_pending());
            let same = all.filter(|one| one.dev_addr == session.dev_addr).map(|one| &one.keys);
            session.keys = self.reseal(&aad_session(dev_eui), &session.keys, same)?;
        }
        Some(())
    }

    /// Returns the one of `known` that holds the same secret, or else the secret sealed anew.
    fn reseal<'k>(
        &self,
        aad: &[u8],
        sealed: &Sealed,
        known: impl IntoIterator<Item = &'k Sealed>,
    ) -> Option<Sealed> {
        let secret = Vault::new(sealed.key_id, self.theirs).open(aad, sealed)?;
        let vault = Vault::new(sealed.key_id, self.ours);
        let same = known.into_iter().find(|one| vault.open(aad, one).as_ref() == Some(&secret));
        Some(same.cloned().unwrap_or_else(|| {
            let mut nonce = [0; 24];
            nonce.copy_from_slice(&self.world.seed()[..24]);
            vault.seal(aad, nonce, &secret)
        }))
    }
}
