//! The encrypted channel between two nodes, which begins with a handshake and then carries
//! encrypted records.
//!
//! The protocol is `Noise_XXpsk0_25519_ChaChaPoly_BLAKE2s`. During the handshake, each node proves
//! that it holds the private half of its identity key. The first handshake message is protected by
//! a pre-shared key, which is derived from the cluster cookie (the cluster's shared secret). A
//! client that does not know the cluster cookie receives no response at all.
//!
//! Each message is split into one or more encrypted chunks, called records. A record consists of a
//! two-byte big-endian length and an encrypted payload. The first byte of a record's payload is a
//! flag that is set if more records of the same message follow. The authentication tag of each
//! encrypted record depends on the record's sequence number. The receiver closes the channel if a
//! record has been replayed, dropped or modified. Source: The Noise Protocol Framework,
//! revision 34.

use std::io;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use cluster::identity::NodeKey;
use planted_bugs::Bug;
use snow::params::{CipherChoice, DHChoice, HashChoice, NoiseParams};
use snow::resolvers::{CryptoResolver, DefaultResolver};
use snow::types::{Cipher, Dh, Hash, Random};
use snow::{Builder, HandshakeState, StatelessTransportState};
use zeroize::Zeroizing;

use crate::env::net::{Reader, Writer};
use crate::peer::cookie_key::CookieKey;

const PATTERN: &str = "Noise_XXpsk0_25519_ChaChaPoly_BLAKE2s";
/// The Noise prologue, a fixed string that is mixed into every handshake to distinguish this
/// protocol from all others.
const PROLOGUE: &[u8] = b"tern peer link";
/// Lengths in bytes of the three handshake messages, which contain ephemeral keys, encrypted
/// identity keys and authentication tags.
const HANDSHAKE_LENGTHS: [usize; 3] = [48, 96, 64];
/// Maximum size of a record in bytes.
const RECORD_MAX: usize = 65_535;
/// The number of bytes that each encrypted record adds to its data: a 16-byte authentication tag
/// and a one-byte continuation flag.
const RECORD_OVERHEAD: usize = 17;
/// Maximum size of a message in bytes. Messages that carry log entries or snapshot chunks stay
/// below this limit.
pub(crate) const MESSAGE_MAX: usize = 12 << 20;

/// The reason why a channel to another node could not be opened, or why the channel was closed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoiseError {
    /// The first handshake message cannot be decrypted, because the remote side has a different
    /// cluster cookie or is not a Tern node.
    #[error("secret mismatch: the other side does not know this cluster's cookie")]
    WrongCookie,
    /// The other node closed the connection after the first handshake message.
    #[error(
        "secret mismatch: it hangs up at the first message, so its cookie is another one, or its \
         cluster.name (`tern cluster cookie` shows where the cookie lies; a node that has missed a \
         rotation needs `tern cluster cookie import`); a proxy whose node is down hangs up, too"
    )]
    HungUp,
    /// The remote side has violated the channel's protocol.
    #[error("not the protocol of peer links: {0}")]
    Malformed(&'static str),
    /// Reading from the network or writing to it failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// This node's identity, an X25519 key pair that is generated when the node first boots.
#[derive(Clone)]
pub(crate) struct KeyPair {
    secret: Zeroizing<[u8; 32]>,
    public: NodeKey,
}

impl KeyPair {
    /// Creates the identity from its secret key.
    pub(crate) fn new(secret: Zeroizing<[u8; 32]>) -> Self {
        let mut dh = DefaultResolver
            .resolve_dh(&DHChoice::Curve25519)
            .expect("the library is built with Curve25519");
        dh.set(&*secret);
        let mut public = [0; 32];
        public.copy_from_slice(dh.pubkey());
        Self { secret, public: NodeKey(public) }
    }

    /// Returns the public key, by which other nodes recognise this node.
    pub(crate) const fn key(&self) -> NodeKey {
        self.public
    }
}

impl core::fmt::Debug for KeyPair {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "KeyPair({:?})", self.public)
    }
}

/// Supplies the Noise library, `snow`, with 32 random bytes that the node has generated. All
/// cryptographic primitives use the default implementations in `snow`.
struct Resolver([u8; 32]);

struct SeededRng {
    seed: [u8; 32],
    used: bool,
}

impl Random for SeededRng {
    /// A handshake needs random bytes only once, for its ephemeral key.
    fn try_fill_bytes(&mut self, dest: &mut [u8]) -> Result<(), snow::Error> {
        if self.used || dest.len() != self.seed.len() {
            return Err(snow::Error::Rng);
        }
        self.used = true;
        dest.copy_from_slice(&self.seed);
        Ok(())
    }
}

impl CryptoResolver for Resolver {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(SeededRng { seed: self.0, used: false }))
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

/// The keys and the random bytes that a node needs for a handshake.
pub(crate) struct Credentials<'a> {
    pub(crate) identity: &'a KeyPair,
    pub(crate) cookie: CookieKey,
    /// See [`crate::peer::cookie_key::CookieKeys::other`].
    pub(crate) other: Option<CookieKey>,
    /// 32 random bytes, new for each handshake.
    pub(crate) seed: [u8; 32],
}

impl Credentials<'_> {
    fn state(&self, cookie: &CookieKey, initiator: bool) -> HandshakeState {
        let params: NoiseParams = PATTERN.parse().expect("the pattern is a valid one");
        let build = || {
            let builder = Builder::with_resolver(params, Box::new(Resolver(self.seed)))
                .local_private_key(&*self.identity.secret)?
                .psk(0, cookie.expose())?
                .prologue(PROLOGUE)?;
            if initiator { builder.build_initiator() } else { builder.build_responder() }
        };
        build().expect("every part of the pattern is given")
    }
}

/// A buffered reader that returns exactly the requested number of bytes from a connection.
pub(crate) struct ExactReader {
    reader: Box<dyn Reader>,
    buffer: BytesMut,
}

impl ExactReader {
    pub(crate) fn new(reader: Box<dyn Reader>) -> Self {
        Self { reader, buffer: BytesMut::new() }
    }

    /// Reads the next `length` bytes. This function is cancel-safe.
    async fn exactly(&mut self, length: usize) -> io::Result<BytesMut> {
        while self.buffer.len() < length {
            let wanted = (length - self.buffer.len()).max(16 * 1024);
            if self.reader.read(&mut self.buffer, wanted).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(self.buffer.split_to(length))
    }

    /// Reads the next record, which begins with its length.
    async fn record(&mut self) -> io::Result<BytesMut> {
        // Remove the length prefix and the payload from the buffer in one step, so that no bytes
        // are lost if the future is dropped.
        while self.buffer.len() < 2 {
            if self.reader.read(&mut self.buffer, 16 * 1024).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let length = usize::from(u16::from_be_bytes([self.buffer[0], self.buffer[1]]));
        let mut whole = self.exactly(2 + length).await?;
        Ok(whole.split_off(2))
    }

    /// Reads the next handshake message, and rejects it if it does not have the expected length.
    async fn handshake(&mut self, number: usize) -> Result<BytesMut, NoiseError> {
        let head = self.exactly(2).await?;
        let length = usize::from(u16::from_be_bytes([head[0], head[1]]));
        // A TLS handshake record begins with these bytes (RFC 8446, section 5.1).
        if length == 0x1603 {
            return Err(NoiseError::Malformed("it offers TLS, and this node has no certificate"));
        }
        if length != HANDSHAKE_LENGTHS[number] {
            return Err(NoiseError::Malformed("a handshake message of another length"));
        }
        Ok(self.exactly(length).await?)
    }
}

/// An open channel, which encrypts outgoing messages and decrypts incoming messages.
pub(crate) struct Channel {
    pub(crate) sealer: Encryptor,
    pub(crate) opener: Decryptor,
    /// Identity key of the node at the other end.
    pub(crate) peer: NodeKey,
    /// The pre-shared key that was used in this channel's handshake. The key is derived from a
    /// cluster cookie.
    pub(crate) cookie: CookieKey,
}

/// Performs the initiator's side of the handshake, on an outgoing connection to another node.
pub(crate) async fn initiate(
    reader: Box<dyn Reader>,
    writer: &mut dyn Writer,
    credentials: &Credentials<'_>,
) -> Result<Channel, NoiseError> {
    let mut state = credentials.state(&credentials.cookie, true);
    let mut input = ExactReader::new(reader);
    write_handshake(&mut state, writer).await?;
    let second = match input.handshake(1).await {
        Err(NoiseError::Io(error)) if is_hang_up(&error) => return Err(NoiseError::HungUp),
        other => other?,
    };
    read_handshake(&mut state, &second).map_err(|_| NoiseError::Malformed("second message"))?;
    write_handshake(&mut state, writer).await?;
    open(state, input, &credentials.cookie)
}

/// Performs the responder's side of the handshake, on an incoming connection from another node. A
/// client that does not know the cluster cookie receives no response at all, not even one byte.
pub(crate) async fn respond(
    reader: Box<dyn Reader>,
    writer: &mut dyn Writer,
    credentials: &Credentials<'_>,
) -> Result<Channel, NoiseError> {
    let mut input = ExactReader::new(reader);
    let first = input.handshake(0).await?;
    let fitting = [&credentials.cookie].into_iter().chain(&credentials.other).find_map(|cookie| {
        let mut state = credentials.state(cookie, false);
        read_handshake(&mut state, &first).is_ok().then_some((state, cookie))
    });
    let Some((mut state, cookie)) = fitting else {
        if planted_bugs::planted(Bug::CookieUnchecked) {
            writer.write_all(b"secret mismatch").await?;
        }
        return Err(NoiseError::WrongCookie);
    };
    write_handshake(&mut state, writer).await?;
    let third = input.handshake(2).await?;
    read_handshake(&mut state, &third).map_err(|_| NoiseError::Malformed("third message"))?;
    open(state, input, cookie)
}

fn is_hang_up(error: &io::Error) -> bool {
    let kinds = [
        io::ErrorKind::UnexpectedEof,
        io::ErrorKind::ConnectionReset,
        io::ErrorKind::ConnectionAborted,
        io::ErrorKind::BrokenPipe,
    ];
    kinds.contains(&error.kind())
}

async fn write_handshake(
    state: &mut HandshakeState,
    writer: &mut dyn Writer,
) -> Result<(), NoiseError> {
    let mut message = [0; 2 + 128];
    let length = state
        .write_message(&[], &mut message[2..])
        .map_err(|_| NoiseError::Malformed("nothing to say"))?;
    message[..2].copy_from_slice(&u16::try_from(length).unwrap_or(u16::MAX).to_be_bytes());
    Ok(writer.write_all(&message[..2 + length]).await?)
}

fn read_handshake(state: &mut HandshakeState, message: &[u8]) -> Result<(), snow::Error> {
    state.read_message(message, &mut [0; 128]).map(drop)
}

fn open(
    state: HandshakeState,
    input: ExactReader,
    cookie: &CookieKey,
) -> Result<Channel, NoiseError> {
    let unfinished = || NoiseError::Malformed("unfinished");
    let peer = state.get_remote_static().and_then(|key| key.try_into().ok());
    let peer = NodeKey(peer.ok_or_else(unfinished)?);
    let transport = Arc::new(state.into_stateless_transport_mode().map_err(|_| unfinished())?);
    Ok(Channel {
        sealer: Encryptor { transport: Arc::clone(&transport), next: 0 },
        opener: Decryptor { transport, next: 0, input, message: BytesMut::new() },
        peer,
        cookie: cookie.clone(),
    })
}

/// Encrypts messages to the other node.
pub(crate) struct Encryptor {
    transport: Arc<StatelessTransportState>,
    next: u64,
}

impl Encryptor {
    /// Splits a message into records, encrypts the records, and appends them to `out`.
    pub(crate) fn seal(&mut self, message: &[u8], out: &mut BytesMut) {
        let room = RECORD_MAX - RECORD_OVERHEAD;
        let mut plain = Vec::with_capacity(message.len().min(room) + 1);
        let mut rest = message;
        loop {
            let (part, after) = rest.split_at(rest.len().min(room));
            plain.clear();
            plain.push(u8::from(!after.is_empty()));
            plain.extend_from_slice(part);
            let at = out.len();
            out.put_bytes(0, 2 + plain.len() + 16);
            let sealed = self
                .transport
                .write_message(self.next, &plain, &mut out[at + 2..])
                .expect("a record is below the protocol's limit");
            self.next += 1;
            let length = u16::try_from(sealed).unwrap_or(u16::MAX);
            out[at..at + 2].copy_from_slice(&length.to_be_bytes());
            rest = after;
            if rest.is_empty() {
                return;
            }
        }
    }
}

/// Decrypts messages from the other node.
pub(crate) struct Decryptor {
    transport: Arc<StatelessTransportState>,
    next: u64,
    input: ExactReader,
    message: BytesMut,
}

impl Decryptor {
    /// Reads and decrypts the next complete message. This function is cancel-safe.
    ///
    /// * Errors: the connection was closed, or a record was modified in transit. After an error,
    ///   the channel cannot be used any more.
    pub(crate) async fn next(&mut self) -> Result<Bytes, NoiseError> {
        loop {
            if let Some(message) = self.next_record().await? {
                return Ok(message);
            }
        }
    }

    /// Like [`Self::next`], but also returns after a record that does not end its message. On a
    /// slow link, such a record is the only sign of life.
    pub(crate) async fn next_record(&mut self) -> Result<Option<Bytes>, NoiseError> {
        let record = self.input.record().await?;
        let at = self.message.len();
        if record.len() < RECORD_OVERHEAD {
            return Err(NoiseError::Malformed("a record that is too short"));
        }
        let mut plain = vec![0; record.len()];
        let length = self
            .transport
            .read_message(self.next, &record, &mut plain)
            .map_err(|_| NoiseError::Malformed("a record that does not open"))?;
        self.next += 1;
        let Some((more, part)) = plain[..length].split_first() else {
            return Err(NoiseError::Malformed("an empty record"));
        };
        if at + part.len() > MESSAGE_MAX {
            return Err(NoiseError::Malformed("a message that is too long"));
        }
        self.message.extend_from_slice(part);
        Ok((*more == 0).then(|| self.message.split().freeze()))
    }
}
