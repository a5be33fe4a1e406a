//! A test client that knows the cluster cookie (the shared secret) but is not a node. This test
//! client can send any message of the peer protocol, and has its own implementation of that
//! protocol instead of using the server's.
//!
//! Source: Noise Protocol Framework, revision 34.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use minicbor::Encoder;
use sha2::{Digest as _, Sha256};
use snow::params::{CipherChoice, DHChoice, HashChoice};
use snow::resolvers::{CryptoResolver, DefaultResolver};
use snow::types::{Cipher, Dh, Hash, Random};
use snow::{Builder, HandshakeState, TransportState};

const PATTERN: &str = "Noise_XXpsk0_25519_ChaChaPoly_BLAKE2s";
const PROLOGUE: &[u8] = b"tern peer link";
/// Maximum time to wait for a node to respond or to close the connection.
const PATIENCE: Duration = Duration::from_secs(8);

/// Derives the handshake's pre-shared key from the cluster cookie and the cluster name.
pub fn cookie_key(cookie: &str, cluster_name: &str) -> [u8; 32] {
    let digest = Sha256::digest(cluster_name.as_bytes());
    let salt: [u8; 16] = digest[..16].try_into().expect("16 of 32");
    host::password::derive(cookie.as_bytes(), &salt)
}

fn draw() -> [u8; 32] {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    Sha256::digest(now.as_nanos().to_be_bytes()).into()
}

/// The Noise library is compiled without its own random number generator, so this type supplies
/// one.
struct Resolver;

struct NoiseRng;

impl Random for NoiseRng {
    fn try_fill_bytes(&mut self, dest: &mut [u8]) -> Result<(), snow::Error> {
        let drawn = draw();
        dest.iter_mut().zip(drawn).for_each(|(byte, drawn)| *byte = drawn);
        Ok(())
    }
}

impl CryptoResolver for Resolver {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(NoiseRng))
    }

    fn resolve_dh(&self, choice: &DHChoice) -> Option<Box<dyn Dh>> {
        DefaultResolver.resolve_dh(choice)
    }

    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        DefaultResolver.resolve_hash(choice)
    }

    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        DefaultResolver.resolve_cipher(choice)
    }
}

/// Creates the state of a new handshake.
pub fn handshake(key: &[u8; 32], initiator: bool) -> HandshakeState {
    let secret = draw();
    let build = || {
        let builder = Builder::with_resolver(PATTERN.parse()?, Box::new(Resolver))
            .local_private_key(&secret)?
            .psk(0, key)?
            .prologue(PROLOGUE)?;
        if initiator { builder.build_initiator() } else { builder.build_responder() }
    };
    build().expect("a valid pattern")
}

/// Prefixes a handshake message or an encrypted record with its length.
pub fn portion(bytes: &[u8]) -> Vec<u8> {
    let length = u16::try_from(bytes.len()).expect("a portion is short");
    [&length.to_be_bytes()[..], bytes].concat()
}

/// An encrypted connection after a successful handshake.
pub struct PeerClient {
    stream: TcpStream,
    transport: TransportState,
}

impl std::fmt::Debug for PeerClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PeerClient(..)")
    }
}

impl PeerClient {
    /// Connects to a node, and completes the handshake using the key derived from the cluster
    /// cookie.
    pub fn connect(to: SocketAddr, key: &[u8; 32]) -> Self {
        let mut stream = TcpStream::connect(to).expect("the port is open");
        stream.set_read_timeout(Some(PATIENCE)).expect("a limit");
        stream.set_nodelay(true).expect("a socket");
        let mut state = handshake(key, true);
        let mut buffer = [0; 256];
        let length = state.write_message(&[], &mut buffer).expect("first");
        stream.write_all(&portion(&buffer[..length])).expect("it listens");
        let second = read_portion(&mut stream).expect("an answer to the right cookie");
        state.read_message(&second, &mut buffer).expect("second");
        let length = state.write_message(&[], &mut buffer).expect("third");
        stream.write_all(&portion(&buffer[..length])).expect("it listens");
        Self { stream, transport: state.into_transport_mode().expect("finished") }
    }

    /// Encrypts and sends a message that fits into one record.
    pub fn send(&mut self, message: &[u8]) {
        let record = self.record(0, message);
        self.send_raw(&record);
    }

    /// Encrypts one part of a message, and returns it as a record that is ready to send.
    ///
    /// * `more`: a flag byte that tells the receiver whether more parts of the same message will
    ///   follow.
    pub fn record(&mut self, more: u8, part: &[u8]) -> Vec<u8> {
        let plain = [&[more], part].concat();
        let mut sealed = vec![0; plain.len() + 16];
        let length = self.transport.write_message(&plain, &mut sealed).expect("a short record");
        portion(&sealed[..length])
    }

    /// Sends raw bytes, and ignores errors because the node might already have closed the
    /// connection.
    pub fn send_raw(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
    }

    /// Receives the next message. Returns `None` if the node has closed the connection.
    pub fn receive(&mut self) -> Option<Vec<u8>> {
        let mut message = Vec::new();
        loop {
            let sealed = read_portion(&mut self.stream)?;
            let mut plain = vec![0; sealed.len()];
            let length = self.transport.read_message(&sealed, &mut plain).expect("genuine");
            message.extend_from_slice(&plain[1..length]);
            if plain[0] == 0 {
                return Some(message);
            }
        }
    }

    /// Sends a `Hello` message to the node. Returns a pair: whether the node accepted the `Hello`
    /// message, and the node's response as text.
    pub fn greet(&mut self, hello: &Hello) -> Option<(bool, String)> {
        self.send(&hello.encode());
        let answer = self.receive()?;
        let welcome = answer.starts_with(&[0x82, 0x00]);
        Some((welcome, String::from_utf8_lossy(&answer).into_owned()))
    }

    /// Sends a request to the node, and returns the body of the response.
    pub fn request(&mut self, number: u64, body: &[u8]) -> Option<Vec<u8>> {
        self.send(&[&[0], &number.to_be_bytes()[..], body].concat());
        let answer = self.receive()?;
        assert_eq!(answer.first(), Some(&1), "an answer");
        assert_eq!(answer[1..9], number.to_be_bytes(), "to this question");
        Some(answer[9..].to_vec())
    }
}

/// Reads one handshake message or record, without its length field. Returns `None` at the end of
/// the stream.
pub fn read_portion(stream: &mut TcpStream) -> Option<Vec<u8>> {
    let mut head = [0; 2];
    let mut take = |buffer: &mut [u8]| match stream.read_exact(buffer) {
        Ok(()) => Some(()),
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
            panic!("neither an answer nor the end")
        }
        Err(_) => None,
    };
    take(&mut head)?;
    let mut body = vec![0; usize::from(u16::from_be_bytes(head))];
    take(&mut body)?;
    Some(body)
}

/// The first message that a node sends after the handshake, to introduce itself. The default
/// `Hello` describes a sender that does not belong to any cluster.
#[derive(Clone, Debug)]
pub struct Hello {
    /// The oldest and the newest supported version of the protocol.
    pub versions: (u32, u32),
    /// The name of the node, like `name@host`.
    pub name: String,
    /// The address of the node, like `host:port`.
    pub address: String,
    /// The highest feature level (version of the Raft log's command set) that the sender supports.
    pub feature_level: u32,
    /// The id of the cluster that the sender claims to belong to. The sender always claims raft
    /// id 77.
    pub cluster: Option<[u8; 16]>,
    /// Raft id of the cluster member to which this `Hello` is addressed.
    pub to: Option<u64>,
}

impl Default for Hello {
    fn default() -> Self {
        let (name, address) = ("stub@127.0.0.1".to_owned(), "127.0.0.1:9".to_owned());
        Self { versions: (1, 1), name, address, feature_level: u32::MAX, cluster: None, to: None }
    }
}

impl Hello {
    /// Encodes this `Hello` message as a CBOR array.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut encoder = Encoder::new(&mut bytes);
        let mut write = || {
            // The last three fields are optional, because older Tern versions do not send them.
            let fields = if self.to.is_some() { 14 } else { 11 };
            encoder.array(fields)?.array(2)?.u32(self.versions.0)?.u32(self.versions.1)?;
            match &self.cluster {
                Some(cluster) => encoder.bytes(cluster)?.u64(77)?,
                None => encoder.null()?.null()?,
            };
            // The sender's boot counter, which is 1 on the first boot.
            encoder.u64(1)?;
            encoder.str(&self.name)?.str(&self.address)?.u32(self.feature_level)?;
            // Write empty values for four fields: the seed list, the member count, the device
            // count, and the flag that says whether the sender is joining a cluster.
            encoder.null()?.u32(0)?.u64(0)?.bool(false)?;
            if let Some(raft_id) = self.to {
                // A value of 0 for `started` means that the process start time is unknown. The
                // `connection` field lets the receiver recognise a reconnect. This client sends
                // null in the `connection` field, so the receiver cannot detect when this client
                // reconnects.
                encoder.i64(0)?.null()?.u64(raft_id)?;
            }
            Ok::<_, minicbor::encode::Error<core::convert::Infallible>>(())
        };
        write().expect("writing to a vector cannot fail");
        bytes
    }
}
