//! Makes a node with an empty storage a member of a cluster. The node founds a cluster alone or
//! with others, or it is admitted to an existing cluster.
//!
//! [`cluster::founding`] decides which messages the nodes exchange to found a cluster, and when the
//! cluster exists. The module `gathering` exchanges these messages.

mod gathering;

use std::collections::BTreeSet;

use bytes::Bytes;
use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{XChaCha20Poly1305, XNonce};
use clock::Duration;
use cluster::founding::{Electorate, Genesis, Message, SeedList};
use cluster::identity::{NodeKey, PeerAddress};
use sabotage::Bug;
use sha2::{Digest as _, Sha256};
use store::Id;
use zeroize::Zeroizing;

use crate::discovery::calls::{Calls, attempts, is_open_cluster};
use crate::discovery::{Board, Subject};
use crate::disk::Disk;
use crate::identity::{Identity, Intent};
use crate::mailbox::Inbox;
use crate::message::peer::{Admission, Answer, Ask, Denial};
use crate::peer::link::{Line, Whom};
use crate::peer::{Contact, Peers, SAME_NODE};
use crate::runtime::AsyncRuntime;
use crate::storage::{Batch, Meta, Op};
use crate::world::{Kept, World};

/// How long this node waits until a member has answered its request for admission.
pub(crate) const ADMISSION_MAX: Duration = Duration::from_secs(8);
/// Pause before this node repeats its request for admission.
pub(crate) const ASK_AGAIN: Duration = Duration::from_millis(500);

/// Why a cluster without a quorum admits no node.
const NO_MAJORITY: &str = "the cluster that was found has no majority, and admits no node. If most \
                           of its nodes have lost their data, see `tern cluster recover`";

/// How a node with an empty storage becomes a member of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Beginning {
    /// The node founds a cluster alone.
    Alone,
    /// The node founds a cluster together with the nodes at these addresses. If some of the seeds
    /// have a cluster, the node is admitted to that cluster.
    Seeds(Vec<PeerAddress>),
    /// The node asks the nodes at these addresses for admission, in this order, until one admits
    /// it.
    Join(Vec<PeerAddress>),
    /// The node takes the addresses of other nodes from its [`Board`]. It joins their cluster, or
    /// founds one with them.
    Discover {
        /// Number of nodes that begin together, 1 to 9. A majority of them founds the cluster.
        expect: usize,
    },
}

impl Beginning {
    /// Returns the nodes with which this node can found a cluster; `None` if there are none.
    fn electorate(&self) -> Option<Electorate> {
        match self {
            Self::Alone | Self::Join(_) => None,
            Self::Seeds(seeds) => SeedList::new(seeds.clone()).ok().map(Electorate::Seeds),
            Self::Discover { .. } if sabotage::planted(Bug::FoundsWithWhomItSees) => {
                Some(Electorate::Expected(1))
            }
            Self::Discover { expect } => Some(Electorate::Expected(*expect)),
        }
    }

    /// Returns the hash by which founders compare their settings; `None` if the node founds no
    /// cluster with others.
    pub(crate) fn seeds_hash(&self) -> Option<[u8; 32]> {
        self.electorate().map(|electorate| electorate.hash())
    }
}

/// Reads the change of membership that this node has begun; `None` if there is none.
///
/// * Errors: the stored change cannot be read.
pub(crate) fn intent_of<W: World>(world: &W) -> Result<Option<Intent>, FormError> {
    Ok(world.kept(Kept::Intent)?.and_then(|bytes| Intent::decode(&bytes)))
}

/// A message about the founding of a cluster, received from another node.
pub(crate) struct Heard {
    pub(crate) from: NodeKey,
    pub(crate) message: Message,
}

/// The identity with which a new member starts, and the key that encrypts all keys in its storage.
pub(crate) struct Formed {
    pub(crate) identity: Identity,
    pub(crate) data_key: Zeroizing<[u8; 32]>,
}

/// The reason why the node did not become a member of a cluster.
#[derive(Debug, thiserror::Error)]
pub enum FormError {
    /// Reading or writing the storage failed.
    #[error(transparent)]
    Storage(#[from] crate::storage::StorageError),
    /// A small file beside the node's storage could not be read or written.
    #[error("cannot read or write what this node keeps beside its storage: {0}")]
    Kept(#[from] std::io::Error),
    /// The wrong length of the stored identity key, in bytes.
    #[error(
        "the key of this node (node.key) has {0} bytes and needs 32: copy the key from where this \
         data folder came"
    )]
    NodeKey(usize),
    /// The key that encrypts the keys in the storage is missing or has the wrong length.
    #[error(
        "the data key is missing, but the storage holds keys that are sealed with it: copy \
         the key from where this data folder came"
    )]
    DataKey,
    /// The data key belongs to another storage.
    #[error(
        "data.key does not open the keys in this storage: it belongs to another data folder. Put \
         back the data.key that lay beside this tern.redb. If it is lost, move the whole data \
         folder away, keep cluster.cookie, and let the node join its cluster as a new one"
    )]
    ForeignDataKey,
    /// The identity key belongs to another storage, or the node has replaced a missing identity
    /// key.
    #[error(
        "node.key is not the key of the node that this storage belongs to: put back the node.key \
         that lay beside this tern.redb. If it is lost, move the whole data folder away, keep \
         cluster.cookie, and let the node join its cluster as a new one"
    )]
    ForeignNodeKey,
    /// The node's stored Paxos promises cannot be read.
    #[error("the founding that was under way cannot be resumed: {0}")]
    Founding(String),
}

pub(crate) struct Forming<W: World> {
    pub(crate) world: W,
    pub(crate) disk: W::Disk,
    pub(crate) peers: Peers<W>,
    /// Name of this node, in the form `tern@host`.
    pub(crate) name: String,
    /// Address at which other nodes reach this node.
    pub(crate) address: PeerAddress,
    /// The addresses that discovery finds, and the place for this node's reports about them.
    pub(crate) board: Board,
    /// Id of the cluster that the node must join. `None` if the node is allowed to join any
    /// cluster.
    pub(crate) wanted: Option<Id>,
    /// The admission that a cluster has already granted to this node, if there is one.
    pub(crate) granted: Option<Box<Admission>>,
    pub(crate) heard: Inbox<W::Runtime, Heard>,
}

impl<W: World> Forming<W> {
    /// Makes the node a member of a cluster, if it does not belong to a cluster yet.
    pub(crate) async fn form(&mut self, beginning: &Beginning) -> Result<Formed, FormError> {
        if let Some(identity) = Identity::read(self.disk.database())? {
            let data_key = self.kept_key()?.ok_or(FormError::DataKey)?;
            if let Beginning::Join(targets) = beginning {
                let target = targets.last().map(ToString::to_string);
                tracing::info!(target, "not asked for admission: this node has a cluster already");
            }
            return Ok(Formed { identity, data_key });
        }
        if let Some(granted) = self.granted.take() {
            return self.begin_as(*granted).await;
        }
        let formed = match beginning {
            Beginning::Alone | Beginning::Seeds(_) | Beginning::Discover { .. } => {
                match beginning.electorate() {
                    Some(electorate) => self.with_others(electorate).await,
                    None => self.alone().await,
                }
            }
            Beginning::Join(targets) => {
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
        self.board.advise(Subject::Waiting, None);
        formed
    }

    fn kept_key(&self) -> Result<Option<Zeroizing<[u8; 32]>>, FormError> {
        let Some(bytes) = self.world.kept(Kept::DataKey)? else { return Ok(None) };
        let key = bytes.as_slice().try_into().map_err(|_| FormError::DataKey)?;
        Ok(Some(Zeroizing::new(key)))
    }

    /// Stores the data key before the identity, because a member without the data key could not
    /// decrypt any key in its storage.
    async fn begin(
        &self,
        identity: Identity,
        data_key: Zeroizing<[u8; 32]>,
    ) -> Result<Formed, FormError> {
        self.world.keep(Kept::DataKey, Some(&data_key[..]))?;
        identity.write(&self.disk).await?;
        Ok(Formed { identity, data_key })
    }

    /// Whether the addresses of other nodes can change while this node looks for its cluster.
    fn discovers(&self) -> bool {
        self.peers.hello().posture.is_some()
    }

    /// Returns the addresses that discovery gives, and those of the nodes that have found this one.
    fn candidates(&self) -> Vec<String> {
        [self.board.addresses(), self.peers.visitors()].concat()
    }

    /// Tells the operator why this node is not admitted.
    fn explain(&self, why: &str) {
        if self.board.advise(Subject::Waiting, Some(why.to_owned())) {
            tracing::warn!(reason = why, "not admitted");
        }
    }

    /// Shows the state of these links to the operator.
    fn report(&self, calls: &Calls<W>) {
        let attempts = attempts(&self.peers.hello(), &self.board.addresses(), &calls.lines());
        self.board.report(attempts);
    }

    fn contact(&self, raft_id: u64) -> Contact {
        let (name, address) = (self.name.clone(), self.address.to_string());
        Contact { raft_id, key: self.peers.key(), name, address, boot: 0 }
    }

    async fn alone(&self) -> Result<Formed, FormError> {
        let data_key = match self.kept_key()? {
            Some(kept) => kept,
            None => Zeroizing::new(self.world.seed()),
        };
        let identity = Identity {
            cluster: draw_id(&self.world.seed()),
            raft_id: 1,
            founders: BTreeSet::from([1]),
            contacts: vec![self.contact(1)],
            genesis: None,
        };
        self.begin(identity, data_key).await
    }

    /// Asks the nodes at the addresses `targets` for admission, one after the other, until one of
    /// them admits this node. If any cluster will do, also asks the members that discovery finds.
    async fn admitted(&self, targets: Vec<String>) -> Result<Formed, FormError> {
        let discovers = self.discovers() && self.wanted.is_none();
        let whom = if discovers { Whom::Guessed } else { Whom::Anybody };
        let mut calls = Calls::open(&self.peers, &targets, whom);
        let kept = self.disk.database().meta(Meta::Admission)?;
        let mut request = match kept.and_then(|bytes| bytes[..].try_into().ok()) {
            Some(request) if !sabotage::planted(Bug::AdmissionRenamed) => request,
            _ => self.draw_request().await?,
        };
        let admission = loop {
            let mut found = None;
            if discovers {
                calls.follow(&[targets.clone(), self.candidates()].concat());
            }
            self.report(&calls);
            for link in calls.links() {
                let is_open =
                    matches!(link.now(), Line::Up { hello, .. } if is_open_cluster(&hello));
                if discovers && (found.is_some() || !is_open) {
                    continue;
                }
                match link.ask(&Ask::Admit { request, cluster: self.wanted }, ADMISSION_MAX).await {
                    Ok(Answer::Admitted(admission)) => found = Some(*admission),
                    // Use the same request id when the request for admission is repeated. The
                    // request might still reach the log through a member that did not answer. An
                    // admission under a second request id would replace the first admission.
                    Ok(Answer::No(Denial::Because(why))) => {
                        self.peers.note(format!("not admitted: {why}"), |count| {
                            tracing::warn!(reason = %why, count, "not admitted here");
                        });
                    }
                    Ok(Answer::No(Denial::Refused(why))) => {
                        self.board.advise(Subject::Waiting, discovers.then(|| why.clone()));
                        self.peers.note(format!("refused: {why}"), |count| {
                            tracing::warn!(reason = %why, count, "not admitted");
                        });
                        // The log gives the same answer whenever it receives the same request id.
                        // After a refusal, the node therefore needs a new request id.
                        request = self.draw_request().await?;
                    }
                    Ok(Answer::No(Denial::NoQuorum)) if discovers => self.explain(NO_MAJORITY),
                    Ok(_) | Err(_) => {}
                }
            }
            match found {
                Some(admission) => break admission,
                None => W::Runtime::sleep(ASK_AGAIN).await,
            }
            if discovers {
                // Only a new connection tells whether a node has become a member meanwhile.
                calls.retain(
                    |_, line| !matches!(line, Line::Up { hello, .. } if !is_open_cluster(hello)),
                );
            }
        };
        drop(calls);
        self.begin_as(admission).await
    }

    /// Stores the admission, and returns the node's new identity with the data key.
    async fn begin_as(&self, admission: Admission) -> Result<Formed, FormError> {
        let Admission { cluster, raft_id, data_key, members } = admission;
        let identity = Identity {
            cluster,
            raft_id,
            founders: BTreeSet::new(),
            contacts: members,
            genesis: None,
        };
        self.begin(identity, Zeroizing::new(data_key)).await
    }

    async fn draw_request(&self) -> Result<[u8; 16], FormError> {
        draw_request(&self.world, &self.disk).await
    }

    async fn as_founder(&self, genesis: Genesis) -> Result<Formed, FormError> {
        let own = genesis.raft_id(self.peers.key());
        let Some(raft_id) = own else {
            let mut founders = addresses_of(&genesis);
            founders.retain(|founder| *founder != self.address.to_string());
            return self.admitted(founders).await;
        };
        let cluster = Id(genesis.cluster_id);
        let data_key = self.unseal(cluster, &genesis.sealed_key).ok_or_else(|| {
            FormError::Founding("the agreed data key cannot be opened: another cookie?".into())
        })?;
        let identity = Identity {
            cluster,
            raft_id,
            founders: genesis.voters.iter().map(|voter| voter.raft_id).collect(),
            contacts: contacts_of(&genesis),
            genesis: Some(minicbor::to_vec(&genesis).expect("writing to a vector cannot fail")),
        };
        self.begin(identity, data_key).await
    }

    /// Encrypts the data key of the new cluster with a key derived from the cookie. Only the nodes
    /// of this cluster know the cookie.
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

/// Draws a random id for this node's request for admission, and stores the id before the request is
/// sent. After a restart, the node must reuse the stored request id. A member that received the
/// request before the restart might add the request to the log later. With two request ids, the
/// later admission would replace the earlier admission.
pub(crate) async fn draw_request<W: World>(
    world: &W,
    disk: &W::Disk,
) -> Result<[u8; 16], FormError> {
    let mut request = [0; 16];
    request.copy_from_slice(&world.seed()[..16]);
    let value = Bytes::copy_from_slice(&request);
    let put = Op::PutMeta { key: Meta::Admission, value };
    disk.commit(Batch::new().with(put)).await?;
    Ok(request)
}

/// Returns the raft ids, keys, names and addresses of the founders.
pub(crate) fn contacts_of(genesis: &Genesis) -> Vec<Contact> {
    let voters = genesis.voters.iter();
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

fn addresses_of(genesis: &Genesis) -> Vec<String> {
    genesis.voters.iter().map(|voter| voter.address.clone()).collect()
}

pub(crate) fn draw_id(seed: &[u8; 32]) -> Id {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&seed[..16]);
    Id::from_random(bytes)
}
