//! Finds running nodes of the cluster from whose data another cluster was made. Both clusters would
//! serve the same devices, and would eventually use the same downlink counter values.
//!
//! Also lets a command greet a node without being one, to compare their cookies and clocks.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::BytesMut;
use clock::Duration;
use cluster::clocks::Reading;
use cluster::identity::NodeKey;
use futures_util::future::join_all;
use store::Id;
use zeroize::Zeroizing;

use crate::message::peer::{Answer, Ask, Frame, Greeting, Hello, VERSIONS, Vitals, decode, encode};
use crate::net::{Stream, Writer};
use crate::peer::noise::{self, Channel, Identity, NoiseError};
use crate::peer::{CookieKey, Peers};
use crate::world::{StreamOf, World};

/// A running node of the cluster that [`find_member`] has searched for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relative {
    /// Name of the node, in the form `name@host`.
    pub name: String,
    /// Address at which the node has answered.
    pub address: String,
}

/// Searches the given addresses for a node of the cluster `cluster`. The caller needs neither a
/// cluster nor a storage.
///
/// * `cookie`: the key that is derived from the cluster's cookie. Nodes with another cookie do not
///   answer.
/// * Returns the first node that belongs to `cluster`. The search takes a few seconds if a machine
///   does not answer.
pub async fn find_member<W: World>(
    world: &W,
    cookie: CookieKey,
    cluster: Id,
    addresses: &[String],
) -> Option<Relative> {
    let peers = visitor(world, cookie, "restore@localhost");
    let looked = join_all(addresses.iter().map(|address| async {
        let dialled = peers.dial(address, None).await.ok()?;
        let hello = Arc::clone(&dialled.hello);
        let address = address.clone();
        let is_relative = hello.cluster == Some(cluster) || hello.parent == Some(cluster);
        is_relative.then(|| Relative { name: hello.name.clone(), address })
    }));
    let found = looked.await.into_iter().flatten().next();
    peers.close();
    found
}

/// Returns the links of a command that is no node. It has no cluster and no address, so nodes keep
/// no record of it.
fn visitor<W: World>(world: &W, cookie: CookieKey, name: &str) -> Peers<W> {
    let hello = Hello {
        versions: VERSIONS,
        cluster: None,
        raft_id: None,
        boot: 0,
        name: name.to_owned(),
        address: String::new(),
        feature_level: store::limits::FEATURE_LEVEL,
        seeds: None,
        members: 0,
        devices: 0,
        joining: false,
        region: None,
        started: world.now().wall.unix_micros(),
        connection: None,
        to: None,
        reach: None,
        doubtful: false,
        parent: None,
        posture: None,
    };
    // Use a new identity key, so that no node mistakes the caller for a member.
    let identity = Identity::new(Zeroizing::new(world.seed()));
    Peers::new(world.clone(), identity, cookie, hello)
}

/// What a node has told a command that has greeted it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Greeted {
    /// Name of the node, in the form `name@host`.
    pub name: String,
    /// The node's cluster; `None` if it is still forming.
    pub cluster: Option<Id>,
    /// `None` if the node's version does not send its time.
    pub clock: Option<Offset>,
}

/// The difference between a node's wall clock and that of this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offset {
    /// Time by which the node's clock is ahead, in microseconds.
    pub ahead_us: i64,
    /// Largest error of the measurement: half of the round trip.
    pub error: Duration,
}

/// The reason why the other end of a connection has not welcomed a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rebuff {
    /// It has hung up at the first message, as a node with another cookie does.
    Cookie,
    /// Any other reason, as text for an operator.
    Other(String),
}

impl From<NoiseError> for Rebuff {
    fn from(error: NoiseError) -> Self {
        match error {
            NoiseError::HungUp | NoiseError::WrongCookie => Self::Cookie,
            NoiseError::Malformed(_) | NoiseError::Io(_) => Self::Other(error.to_string()),
        }
    }
}

/// Greets the node at the other end of `stream`, and asks for its time. Unlike a link, this
/// function tries once, and tells the reasons of a failure apart. The caller must limit the time.
///
/// * Errors: [`Rebuff`].
pub async fn greet<W: World>(
    world: &W,
    cookie: &CookieKey,
    stream: StreamOf<W>,
) -> Result<Greeted, Rebuff> {
    let peers = visitor(world, cookie.clone(), "doctor@localhost");
    let (reader, mut writer) = stream.split();
    let Channel { mut sealer, mut opener, .. } =
        noise::initiate(reader, &mut writer, &peers.credentials()).await?;
    let mut exchange = async |message: &[u8]| {
        let mut out = BytesMut::new();
        sealer.seal(message, &mut out);
        writer.write_all(&out).await?;
        opener.next().await
    };
    let hello = match decode(&exchange(&encode(&peers.hello())).await?) {
        Some(Greeting::Welcome(hello)) if hello.is_sound() => hello,
        Some(Greeting::Refused(why)) => return Err(Rebuff::Other(why)),
        Some(_) | None => return Err(Rebuff::Other("it does not greet as a node does".into())),
    };
    let asked = world.now().instant;
    let answer = exchange(&Frame::Ask { number: 1, body: encode(&Ask::Alive) }.encode()).await?;
    let now = world.now();
    let mut clock = None;
    if let Some(Frame::Answer { body, .. }) = Frame::decode(&answer)
        && let Some(Answer::Alive(Vitals { wall: Some(wall), .. })) = decode(&body)
    {
        let ahead_us = Reading::new(wall, asked, now.instant).ahead(now);
        clock = Some(Offset { ahead_us, error: now.instant.since(asked) / 2 });
    }
    Ok(Greeted { name: hello.name, cluster: hello.cluster, clock })
}

/// A running node of a related cluster that serves the same devices, if this node has met one.
#[derive(Debug, Default)]
pub(crate) struct Kin(Mutex<Option<(NodeKey, String)>>);

impl Kin {
    /// Sets the identity key and the name of the met node; `None` if the node is no longer a
    /// danger.
    pub(crate) fn set(&self, met: Option<(NodeKey, String)>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = met;
    }

    /// Returns the identity key and the name of the met node.
    pub(crate) fn met(&self) -> Option<(NodeKey, String)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the reason why this node serves no gateways, with advice for the operator. Returns
    /// `None` if this node has met no node of a related cluster.
    pub(crate) fn warning(&self) -> Option<String> {
        let (_, name) = self.met()?;
        Some(format!(
            "{name} runs in the cluster from which this one was made, and both would serve the \
             same devices, so this node serves no gateways. If that cluster shall live, let this \
             node return to it: `tern cluster join {name} --discard-local`. If this one shall \
             live, stop {name} for good, or let it join this cluster with an empty storage; then \
             `tern cluster standalone`"
        ))
    }
}
