//! Turns a node with empty storage into a cluster member. The node either creates a new cluster, on
//! its own or with other nodes, or joins an existing cluster.
//!
//! [`cluster::bootstrap`] implements the protocol by which several nodes agree to create a new
//! cluster. The `paxos` submodule does the network I/O for that protocol: it connects to the
//! other nodes and exchanges Paxos messages with them.

mod paxos;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{XChaCha20Poly1305, XNonce};
use clock::Duration;
use cluster::bootstrap::{BootstrapMode, BootstrapRecord, Message};
use cluster::identity::{NodeKey, PeerAddress};
use planted_bugs::Bug;
use sha2::{Digest as _, Sha256};
use store::Id;
use zeroize::Zeroizing;

use crate::env::disk::Disk;
use crate::env::mailbox::Inbox;
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::env::world::{StateFile, World};
use crate::membership::discovery::candidates::{CandidateLinks, attempts, is_open_cluster};
use crate::membership::discovery::{DiscoveryHandle, Problem};
use crate::membership::identity::{Identity, PendingChange};
use crate::peer::link::{Expected, LinkState};
use crate::peer::message::{Admission, Rejection, Request, Response};
use crate::peer::{Contact, Peers, SAME_NODE};
use crate::storage::{Batch, Meta, Op};

/// How long this node waits for a member to respond to a request to join the cluster.
pub(crate) const ADMISSION_MAX: Duration = Duration::from_secs(8);
/// Delay before this node retries its request to join the cluster.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The message shown to the operator when the cluster has no quorum and therefore cannot admit this
/// node.
const NO_MAJORITY: &str = "the cluster that was found has no majority, and admits no node. If most \
                           of its nodes have lost their data, see `tern cluster recover`";

/// Loads this node's pending membership change from disk, such as an unfinished attempt to join a
/// cluster. Returns `None` if no change is in progress.
///
/// * Errors: the stored membership change cannot be read.
pub(crate) fn intent_of(world: &dyn World) -> Result<Option<PendingChange>, BootstrapError> {
    Ok(world.read_state_file(StateFile::Intent)?.and_then(|bytes| PendingChange::decode(&bytes)))
}

/// A message about cluster bootstrap, received from another node.
pub(crate) struct BootstrapMessage {
    pub(crate) from: NodeKey,
    pub(crate) message: Message,
}

/// A node's identity as a cluster member, together with its data encryption key. The data key
/// encrypts the secrets in the node's storage.
pub(crate) struct Bootstrapped {
    pub(crate) identity: Identity,
    pub(crate) data_key: Zeroizing<[u8; 32]>,
}

/// The reason why the node did not become a member of a cluster.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// Reading or writing the storage failed.
    #[error(transparent)]
    Storage(#[from] crate::storage::StorageError),
    /// One of the small files next to the node's storage file could not be read or written.
    #[error("cannot read or write what this node keeps beside its storage: {0}")]
    StateFile(#[from] std::io::Error),
    /// The stored identity key has the wrong length. The number is the length of the stored key, in
    /// bytes.
    #[error(
        "the key of this node (node.key) has {0} bytes and needs 32: copy the key from where this \
         data folder came"
    )]
    NodeKey(usize),
    /// The data encryption key is missing or has the wrong length. The node needs this key to
    /// decrypt the secrets in its storage.
    #[error(
        "the data key is missing, but the storage holds keys that are sealed with it: copy \
         the key from where this data folder came"
    )]
    DataKey,
    /// The key in `data.key` is not the key that encrypted the secrets in this storage file.
    #[error(
        "data.key does not open the keys in this storage: it belongs to another data folder. Put \
         back the data.key that lay beside this tern.redb. If it is lost, move the whole data \
         folder away, keep cluster.cookie, and let the node join its cluster as a new one"
    )]
    ForeignDataKey,
    /// The identity key in `node.key` does not match this storage file. The mismatch occurs if
    /// `node.key` comes from another node, or if `node.key` was missing and the node generated a
    /// new key.
    #[error(
        "node.key is not the key of the node that this storage belongs to: put back the node.key \
         that lay beside this tern.redb. If it is lost, move the whole data folder away, keep \
         cluster.cookie, and let the node join its cluster as a new one"
    )]
    ForeignNodeKey,
    /// The node's stored Paxos promises cannot be read.
    #[error("the bootstrap that was under way cannot be resumed: {0}")]
    PaxosState(String),
    /// The node's storage is in memory, and it has no cluster to join.
    #[error(
        "a node with its schema in RAM (node.schema) can only join a cluster: set cluster.join or \
         cluster.discovery"
    )]
    NothingToJoin,
    /// The node's storage is in memory, and it is a witness.
    #[error("a node with its schema in RAM (node.schema) has no vote, so it cannot be a witness")]
    WitnessInMemory,
}

pub(crate) struct Bootstrapper {
    pub(crate) world: Arc<dyn World>,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) peers: Peers,
    /// This node's name, in the form `tern@host`.
    pub(crate) name: String,
    /// Address at which other nodes reach this node.
    pub(crate) address: PeerAddress,
    /// State shared with the discovery task. The discovery task adds the peer addresses that it
    /// finds. This node records in the shared state whether it could connect to each address.
    pub(crate) discovery: DiscoveryHandle,
    /// Id of the cluster that the node must join. `None` if the node is allowed to join any
    /// cluster.
    pub(crate) wanted: Option<Id>,
    /// Whether the node was a member of `wanted` before, and may look for it by discovery.
    pub(crate) returns: bool,
    /// The cluster's response to this node's join request, if the node has already been admitted.
    pub(crate) admission: Option<Box<Admission>>,
    pub(crate) inbox: Inbox<BootstrapMessage>,
}

impl Bootstrapper {
    /// Makes the node a cluster member, unless the node already belongs to a cluster.
    pub(crate) async fn run(
        &mut self,
        bootstrap_mode: &BootstrapMode,
    ) -> Result<Bootstrapped, BootstrapError> {
        if let Some(identity) = Identity::read(self.disk.database())? {
            let data_key = self.stored_key()?.ok_or(BootstrapError::DataKey)?;
            if let BootstrapMode::Join(targets) = bootstrap_mode {
                let target = targets.last().map(ToString::to_string);
                tracing::info!(target, "not asked for admission: this node has a cluster already");
            }
            return Ok(Bootstrapped { identity, data_key });
        }
        if let Some(admission) = self.admission.take().filter(|_| !self.is_in_memory()) {
            return self.begin_as(*admission).await;
        }
        let bootstrapped = match bootstrap_mode {
            // Such a node would forget its promises, so it takes no part in a bootstrap.
            _ if self.is_in_memory() => {
                let others = bootstrap_mode.listed().iter().filter(|one| **one != self.address);
                self.admitted(others.map(ToString::to_string).collect()).await
            }
            BootstrapMode::Alone | BootstrapMode::Seeds(_) | BootstrapMode::Discover { .. } => {
                match bootstrap_mode.electorate() {
                    Some(electorate) => self.with_others(electorate).await,
                    None => self.alone().await,
                }
            }
            BootstrapMode::Join(targets) => {
                let others = targets.iter().filter(|target| **target != self.address);
                let mut asked: Vec<String> = others.map(ToString::to_string).collect();
                if asked.is_empty() {
                    tracing::warn!(
                        target = %self.address,
                        reason = SAME_NODE,
                        "not admitted: name a node of the cluster that this one shall join"
                    );
                    asked.push(self.address.to_string());
                }
                self.admitted(asked).await
            }
        };
        self.discovery.advise(Problem::Waiting, None);
        bootstrapped
    }

    fn is_in_memory(&self) -> bool {
        self.disk.database().is_in_memory()
    }

    fn stored_key(&self) -> Result<Option<Zeroizing<[u8; 32]>>, BootstrapError> {
        let Some(bytes) = self.world.read_state_file(StateFile::DataKey)? else { return Ok(None) };
        let key = bytes.as_slice().try_into().map_err(|_| BootstrapError::DataKey)?;
        Ok(Some(Zeroizing::new(key)))
    }

    /// Saves the data encryption key first, and then the node's cluster id and raft id. A node
    /// considers itself a member as soon as its cluster id and raft id are on disk. If the node
    /// crashed after saving the ids but before saving the key, it would restart as a member that
    /// cannot decrypt its storage.
    async fn begin(
        &self,
        identity: Identity,
        data_key: Zeroizing<[u8; 32]>,
    ) -> Result<Bootstrapped, BootstrapError> {
        if !self.is_in_memory() {
            self.world.write_state_file(StateFile::DataKey, Some(&data_key[..]))?;
        }
        identity.write(&*self.disk).await?;
        Ok(Bootstrapped { identity, data_key })
    }

    /// Returns whether the list of peer addresses can change while this node is looking for its
    /// cluster.
    fn discovers(&self) -> bool {
        self.peers.hello().discovery_state.is_some()
    }

    /// Returns the addresses found by discovery, plus the addresses of the nodes that have
    /// connected to this node.
    fn candidates(&self) -> Vec<String> {
        [self.discovery.addresses(), self.peers.visitors()].concat()
    }

    /// Tells the operator why the cluster has not admitted this node.
    fn explain(&self, why: &str) {
        if self.discovery.advise(Problem::Waiting, Some(why.to_owned())) {
            tracing::warn!(reason = why, "not admitted");
        }
    }

    /// Records the state of each outgoing connection, so that the operator can see how discovery is
    /// going.
    fn report(&self, calls: &CandidateLinks) {
        let attempts = attempts(&self.peers.hello(), &self.discovery.addresses(), &calls.states());
        self.discovery.report(attempts);
    }

    fn contact(&self, raft_id: u64) -> Contact {
        let (name, address) = (self.name.clone(), self.address.to_string());
        Contact { raft_id, key: self.peers.key(), name, address, boot: 0 }
    }

    async fn alone(&self) -> Result<Bootstrapped, BootstrapError> {
        let data_key = match self.stored_key()? {
            Some(stored) => stored,
            None => Zeroizing::new(self.world.seed()),
        };
        let identity = Identity {
            cluster: random_id(&self.world.seed()),
            raft_id: 1,
            initial_voters: BTreeSet::from([1]),
            contacts: vec![self.contact(1)],
            bootstrap_record: None,
        };
        self.begin(identity, data_key).await
    }

    /// Sends an admission request to each address in `targets` in turn, until a cluster admits this
    /// node. With discovery enabled, the node also sends its join request to any cluster member
    /// that it discovers. If `wanted` names a cluster that is new to the node, it asks only the
    /// addresses in `targets`.
    async fn admitted(&self, targets: Vec<String>) -> Result<Bootstrapped, BootstrapError> {
        let discovers = self.discovers() && (self.wanted.is_none() || self.returns);
        let expected = if discovers { Expected::Guessed } else { Expected::Any };
        let mut calls = CandidateLinks::open(&self.peers, &targets, expected);
        let stored = self.disk.database().meta(Meta::Admission)?;
        let mut request = match stored.and_then(|bytes| bytes[..].try_into().ok()) {
            Some(request) if !planted_bugs::planted(Bug::AdmissionRenamed) => request,
            _ => self.new_request_id().await?,
        };
        let admission = loop {
            let mut found = None;
            if discovers {
                calls.follow(&[targets.clone(), self.candidates()].concat());
            }
            self.report(&calls);
            for link in calls.links() {
                let is_open =
                    matches!(link.state(), LinkState::Up { hello, .. } if is_open_cluster(&hello));
                let is_done = found.is_some() && (discovers || self.is_in_memory());
                if is_done || discovers && !is_open {
                    continue;
                }
                match link.request(&self.admission_request(request), ADMISSION_MAX).await {
                    Ok(Response::Admitted(admission)) => found = Some(*admission),
                    // Keep the same request id when asking to join again. An earlier join request
                    // that timed out might still be committed later. A retry under a new id would
                    // look like a separate request. The cluster would then assign this node a raft
                    // id for each of the two requests, and the second raft id would replace the
                    // first.
                    Ok(Response::No(Rejection::Because(why))) => {
                        self.peers.note(format!("not admitted: {why}"), |count| {
                            tracing::warn!(reason = %why, count, "not admitted here");
                        });
                    }
                    Ok(Response::No(Rejection::Refused(why))) => {
                        let is_shown = discovers || self.is_in_memory();
                        self.discovery.advise(Problem::Waiting, is_shown.then(|| why.clone()));
                        self.peers.note(format!("refused: {why}"), |count| {
                            tracing::warn!(reason = %why, count, "not admitted");
                        });
                        // The state machine always returns the same reply for a given request id.
                        // Retrying a rejected request under the same id would fail again, so
                        // generate a new id.
                        request = self.new_request_id().await?;
                    }
                    Ok(Response::No(Rejection::NoQuorum)) if discovers => self.explain(NO_MAJORITY),
                    Ok(_) | Err(_) => {}
                }
            }
            match found {
                Some(admission) => break admission,
                None => Runtime::sleep(RETRY_DELAY).await,
            }
            if discovers {
                // A peer might have joined a cluster since this node connected to it. Peers send
                // their cluster id only in the handshake, so reconnect to get the current id.
                calls.retain(|_, state| match state {
                    LinkState::Up { hello, .. } => is_open_cluster(hello),
                    LinkState::Down(_) | LinkState::Removed => true,
                });
            }
        };
        drop(calls);
        self.begin_as(admission).await
    }

    fn admission_request(&self, request: [u8; 16]) -> Request {
        let cluster = self.wanted;
        match self.is_in_memory() {
            true => Request::AdmitInMemory { request, cluster },
            false => Request::Admit { request, cluster },
        }
    }

    /// Saves the raft id, the member list and the key that the cluster sent when it admitted this
    /// node. Returns the node's identity as a member, and the key that encrypts the secrets in its
    /// storage.
    async fn begin_as(&self, admission: Admission) -> Result<Bootstrapped, BootstrapError> {
        let Admission { cluster, raft_id, data_key, members } = admission;
        let identity = Identity {
            cluster,
            raft_id,
            initial_voters: BTreeSet::new(),
            contacts: members,
            bootstrap_record: None,
        };
        self.begin(identity, Zeroizing::new(data_key)).await
    }

    async fn new_request_id(&self) -> Result<[u8; 16], BootstrapError> {
        new_request_id(&*self.world, &*self.disk).await
    }

    async fn as_initial_voter(
        &self,
        bootstrap_record: BootstrapRecord,
    ) -> Result<Bootstrapped, BootstrapError> {
        let own = bootstrap_record.raft_id(self.peers.key());
        let Some(raft_id) = own else {
            let mut initial_voters = addresses_of(&bootstrap_record);
            initial_voters.retain(|voter| *voter != self.address.to_string());
            return self.admitted(initial_voters).await;
        };
        let cluster = Id(bootstrap_record.cluster_id);
        let data_key = self.unseal(cluster, &bootstrap_record.sealed_key).ok_or_else(|| {
            BootstrapError::PaxosState(
                "the agreed data key cannot be opened: another cookie?".into(),
            )
        })?;
        let identity = Identity {
            cluster,
            raft_id,
            initial_voters: bootstrap_record.voters.iter().map(|voter| voter.raft_id).collect(),
            contacts: contacts_of(&bootstrap_record),
            bootstrap_record: Some(
                minicbor::to_vec(&bootstrap_record).expect("writing to a vector cannot fail"),
            ),
        };
        self.begin(identity, data_key).await
    }

    /// Encrypts the new cluster's data key with a key derived from the cluster cookie. The cookie
    /// is a shared secret that only the nodes of this cluster know.
    fn seal(&self, cluster: Id, data_key: &[u8; 32]) -> Vec<u8> {
        let seed = self.world.seed();
        let mut nonce = [0; 24];
        nonce.copy_from_slice(&seed[..24]);
        let payload = Payload { msg: data_key, aad: &cluster.0 };
        let sealed = self.cipher().encrypt(&XNonce::from(nonce), payload);
        let sealed = sealed.expect("a key is far below the cipher's limit");
        [&nonce[..], &sealed].concat()
    }

    fn unseal(&self, cluster: Id, sealed: &[u8]) -> Option<Zeroizing<[u8; 32]>> {
        let (nonce, bytes) = sealed.split_at_checked(24)?;
        let nonce: [u8; 24] = nonce.try_into().ok()?;
        let payload = Payload { msg: bytes, aad: &cluster.0 };
        let opened = Zeroizing::new(self.cipher().decrypt(&XNonce::from(nonce), payload).ok()?);
        Some(Zeroizing::new(opened.as_slice().try_into().ok()?))
    }

    fn cipher(&self) -> XChaCha20Poly1305 {
        let credentials = self.peers.credentials();
        let mut hasher = Sha256::new();
        hasher.update(b"tern data key of a genesis");
        hasher.update(credentials.cookie.expose());
        let key: [u8; 32] = hasher.finalize().into();
        XChaCha20Poly1305::new((&key).into())
    }
}

/// Generates a random id for this node's request to join a cluster, and saves the id before the
/// request is sent. After a restart, the node must reuse the stored request id. A join request that
/// the node sent before the restart might still be committed later. A retry under a new id would
/// look like a separate request. The cluster would then assign this node a raft id for each of the
/// two requests, and the second raft id would replace the first.
pub(crate) async fn new_request_id(
    world: &dyn World,
    disk: &dyn Disk,
) -> Result<[u8; 16], BootstrapError> {
    let mut request = [0; 16];
    request.copy_from_slice(&world.seed()[..16]);
    let value = Bytes::copy_from_slice(&request);
    let put = Op::PutMeta { key: Meta::Admission, value };
    disk.commit(Batch::new().with(put)).await?;
    Ok(request)
}

/// Returns the contact details of each initial member of the cluster: its raft id, key, name and
/// address.
pub(crate) fn contacts_of(bootstrap_record: &BootstrapRecord) -> Vec<Contact> {
    let voters = bootstrap_record.voters.iter();
    voters
        .map(|voter| Contact {
            raft_id: voter.raft_id,
            key: voter.key,
            name: voter.name.clone(),
            address: voter.address.clone(),
            boot: 0,
        })
        .collect()
}

fn addresses_of(bootstrap_record: &BootstrapRecord) -> Vec<String> {
    bootstrap_record.voters.iter().map(|voter| voter.address.clone()).collect()
}

pub(crate) fn random_id(seed: &[u8; 32]) -> Id {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&seed[..16]);
    Id::from_random(bytes)
}
