//! Simulates an attacker who does not know the cluster cookie. The attacker connects to the nodes'
//! peer ports. The attacker sends random bytes, an incomplete handshake, an oversized message, or a
//! replay of captured peer traffic.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use openraft_rt::AsyncRuntime;

use crate::net::{Sent, TcpStream};
use crate::oracle::Fact;
use crate::rng::{Rng, Seed};
use crate::runtime::{Runtime, locked, sleep_virtual};
use crate::world::machine::settings::PORT_PEERS;
use crate::world::record::Record;

/// Delay between the attacker's connection attempts.
const EVERY: std::ops::Range<Duration> = Duration::from_secs(2)..Duration::from_secs(9);
/// How long the attacker waits for a response. The attacker waits longer than a node's handshake
/// timeout.
const PATIENCE: Duration = Duration::from_secs(4);
/// Maximum number of captured messages that the attacker stores.
const OVERHEARD_MAX: usize = 64;
/// Length in bytes of the first message of a handshake, including its length field.
const FIRST_LEN: usize = 50;
/// Length of the attacker's oversized handshake message in bytes.
const LONG: usize = 70_000;
/// The label that appears in the trace when the attacker replays a captured message.
const REPEATED: &str = "the words of another";
/// Maximum number of bytes that the attacker reads at once.
const READ_MAX: usize = 4_096;

/// An attacker who does not know the cluster cookie. Cloning this struct creates another handle to
/// the same buffer of captured messages.
#[derive(Clone)]
pub(crate) struct Stranger {
    overheard: Arc<Mutex<VecDeque<Bytes>>>,
}

impl Stranger {
    pub(crate) fn new() -> Self {
        Self { overheard: Arc::default() }
    }

    /// Captures the data that nodes send to each other. Call this function for all data that hosts
    /// send over TCP.
    pub(crate) fn intercept(&self, sent: &Sent<'_>) {
        if sent.to.port() != PORT_PEERS && sent.from.port() != PORT_PEERS {
            return;
        }
        let mut overheard = locked(&self.overheard);
        // The buffer of captured messages is full, so evict one. If possible, evict a message that
        // is not the start of a handshake. The attacker replays messages on new connections, where
        // a node expects a handshake first.
        if overheard.len() >= OVERHEARD_MAX {
            let later = overheard.iter().position(|bytes| bytes.len() > FIRST_LEN);
            overheard.remove(later.unwrap_or(0));
        }
        overheard.push_back(Bytes::copy_from_slice(sent.payload));
    }

    /// Repeatedly connects to a random node and sends data, until the run ends.
    ///
    /// * `peers`: the name and socket address of each node to attack.
    pub(crate) async fn run(self, seed: Seed, peers: Vec<(String, SocketAddr)>, record: Record) {
        let mut rng = seed.stream("stranger");
        loop {
            sleep_virtual(rng.between(&EVERY)).await;
            let (node, address) = &peers[rng.index(peers.len())];
            let (how, words) = self.next_message(&mut rng);
            let answered = send(*address, &words).await;
            let text = format!("knocks at {node} with {how}: {answered} bytes");
            let (node, genuine) = (node.clone(), how == REPEATED);
            record.fact(
                "stranger",
                &text,
                Fact::StrangerConnected { node, how, genuine, answered },
            );
        }
    }

    /// Returns the data that the attacker sends next, with a description for the trace. Every kind
    /// of attack consumes the same number of random values. The random number generator therefore
    /// ends up in the same state whichever attack is chosen.
    fn next_message(&self, rng: &mut Rng) -> (&'static str, Bytes) {
        let (kind, place, length) = (rng.below(5), rng.draw(), rng.index(FIRST_LEN));
        let mut noise = vec![0; 96];
        rng.fill(&mut noise);
        let overheard = locked(&self.overheard);
        let count = overheard.len().max(1) as u64;
        let heard = overheard.get(usize::try_from(place % count).unwrap_or(0)).cloned();
        // A valid handshake message begins with a two-byte length field.
        noise[..2].copy_from_slice(&[0, 48]);
        match (kind, heard) {
            (0, _) => ("a made-up handshake", noise[..FIRST_LEN].to_vec().into()),
            (1, _) => ("half a handshake", noise[..length].to_vec().into()),
            (2, _) => {
                noise.resize(LONG, 0xA5);
                noise[..2].copy_from_slice(&[0xFF, 0xFF]);
                ("far too much", noise.into())
            }
            (3, Some(heard)) => (REPEATED, heard),
            (_, Some(heard)) => {
                let mut bent = heard.to_vec();
                let at = usize::try_from(place % bent.len().max(1) as u64).unwrap_or(0);
                if let Some(byte) = bent.get_mut(at) {
                    *byte ^= 1;
                }
                ("the words of another, bent", bent.into())
            }
            (_, None) => ("nonsense", noise.into()),
        }
    }
}

/// Connects to a node, sends some bytes and waits for a response. Returns the length of the
/// response in bytes.
async fn send(address: SocketAddr, words: &[u8]) -> usize {
    let spoken = async {
        let Ok(stream) = TcpStream::connect(address).await else { return 0 };
        let (mut reader, mut writer) = stream.split();
        // Keep reading even if the write fails, because the node might have responded before
        // closing the connection.
        let _ = writer.write_all(words).await;
        let mut answered = 0;
        let listen = async {
            while let Ok(bytes) = reader.read(READ_MAX).await
                && !bytes.is_empty()
            {
                answered += bytes.len();
            }
        };
        let _ = Runtime::timeout(PATIENCE, listen).await;
        answered
    };
    Runtime::timeout(PATIENCE * 2, spoken).await.unwrap_or(0)
}
