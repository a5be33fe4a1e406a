//! A TCP proxy that sits between two nodes and acts as a man-in-the-middle attacker. The proxy
//! records all bytes, and can delay or block the traffic or alter individual messages.
//!
//! The proxy does not know any encryption keys. The proxy knows only that each message begins with
//! its length (two bytes, big-endian). The handshake consists of the connecting node's first two
//! messages and the accepting node's first message.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// While the proxy is blocking all data, it checks at this interval whether the block has been
/// lifted.
const LOOK: Duration = Duration::from_millis(5);

/// The direction in which a message travels through the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// The message travels from the connecting node to the accepting node.
    Up,
    /// The message travels from the accepting node to the connecting node.
    Down,
}

/// A way in which the proxy can tamper with one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tamper {
    /// The proxy flips the bit at the given index in the message. Bits are counted from 0, starting
    /// at the message's length prefix. Negative indexes count from the end, so -1 is the message's
    /// last bit.
    Flip(isize),
    /// The proxy forwards the message twice.
    Twice,
    /// The proxy drops the message.
    Omit,
    /// The proxy inserts the given bytes before the message.
    Before(Vec<u8>),
    /// The proxy truncates the message to the given number of bytes.
    Cut(usize),
}

/// The network conditions that the proxy simulates for all messages.
#[derive(Clone, Copy, Debug, Default)]
pub struct Conditions {
    /// Minimum delay of every message.
    pub delay: Duration,
    /// Upper limit of the random time that is added to `delay` for each message.
    pub jitter: Duration,
    /// The bandwidth of each connection in each direction, if it is limited.
    pub bytes_per_s: Option<u64>,
    /// Whether the proxy blocks all data. Blocked data is delivered when the block is lifted, just
    /// as TCP delivers data after a network outage.
    pub blackhole: bool,
}

/// A recording of one connection through the proxy.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    /// The original, unaltered messages sent by the connecting node.
    pub up: Vec<Vec<u8>>,
    /// The messages that the accepting node sent, recorded before the proxy altered any of them.
    pub down: Vec<Vec<u8>>,
    /// Which side closed the connection first. `Direction::Up` means that the connecting node
    /// closed the connection first, and `Direction::Down` means that the accepting node did.
    pub ended: Option<Direction>,
    /// Whether the proxy tampered with a message on this connection.
    pub meddled: bool,
}

impl Recording {
    /// Returns all bytes that were sent in the given direction.
    pub fn bytes(&self, direction: Direction) -> Vec<u8> {
        match direction {
            Direction::Up => self.up.concat(),
            Direction::Down => self.down.concat(),
        }
    }
}

struct Plan {
    direction: Direction,
    at: usize,
    tamper: Tamper,
}

struct Shared {
    to: SocketAddr,
    conditions: Mutex<Conditions>,
    plan: Mutex<Option<Plan>>,
    recordings: Mutex<Vec<Recording>>,
    streams: Mutex<Vec<TcpStream>>,
    rng: AtomicU64,
    stop: AtomicBool,
}

/// A TCP proxy for the incoming connections of one node. Dropping this value stops the proxy.
pub struct Proxy {
    shared: Arc<Shared>,
    address: SocketAddr,
}

impl std::fmt::Debug for Proxy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Proxy({} to {})", self.address, self.shared.to)
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Proxy {
    /// Starts a proxy that listens on the address `at` and forwards each connection to the address
    /// `to`. Port 0 in `at` selects any free port.
    pub fn start(at: SocketAddr, to: SocketAddr) -> Self {
        let listener = TcpListener::bind(at).expect("a port for the proxy");
        let address = listener.local_addr().expect("it is bound");
        let shared = Arc::new(Shared {
            to,
            conditions: Mutex::default(),
            plan: Mutex::default(),
            recordings: Mutex::default(),
            streams: Mutex::default(),
            rng: AtomicU64::new(0x9E37_79B9_7F4A_7C15),
            stop: AtomicBool::new(false),
        });
        let mine = Arc::clone(&shared);
        std::thread::spawn(move || accept(&mine, &listener));
        Self { shared, address }
    }

    /// Returns the address on which the proxy listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the simulated network conditions (delay, jitter and blocking) for all subsequent
    /// messages.
    pub fn conditions(&self, conditions: Conditions) {
        *locked(&self.shared.conditions) = conditions;
    }

    /// Makes the proxy tamper with one message that travels in the given direction. `tamper`
    /// specifies how the proxy alters the message. The messages of each connection are numbered
    /// from 0. The proxy alters the next message whose number is `at` or higher.
    pub fn tamper(&self, direction: Direction, at: usize, tamper: Tamper) {
        *locked(&self.shared.plan) = Some(Plan { direction, at, tamper });
    }

    /// Returns the recordings of all connections since the proxy started.
    pub fn recordings(&self) -> Vec<Recording> {
        locked(&self.shared.recordings).clone()
    }

    /// Returns the indexes of the connections on which the proxy tampered with a message.
    pub fn meddled(&self) -> Vec<usize> {
        let recordings = locked(&self.shared.recordings);
        let all = recordings.iter().enumerate().filter(|(_, one)| one.meddled);
        all.map(|(number, _)| number).collect()
    }

    /// Returns the number of connections since the proxy started.
    pub fn count(&self) -> usize {
        locked(&self.shared.recordings).len()
    }

    /// Closes all connections through the proxy.
    pub fn cut(&self) {
        for stream in locked(&self.shared.streams).drain(..) {
            let _ = stream.shutdown(Shutdown::Both);
        }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Release);
        self.cut();
        // Connect to the listener, so that its thread wakes up and exits.
        let _ = TcpStream::connect(self.address);
    }
}

fn accept(shared: &Arc<Shared>, listener: &TcpListener) {
    for stream in listener.incoming() {
        if shared.stop.load(Ordering::Acquire) {
            return;
        }
        let Ok(stream) = stream else { continue };
        let shared = Arc::clone(shared);
        std::thread::spawn(move || carry(&shared, stream));
    }
}

/// Handles one incoming connection: connects to the target node, and forwards the data in both
/// directions.
fn carry(shared: &Arc<Shared>, caller: TcpStream) {
    shared.wait_while_held();
    let Ok(node) = TcpStream::connect(shared.to) else { return };
    let number = {
        let mut recordings = locked(&shared.recordings);
        recordings.push(Recording::default());
        recordings.len() - 1
    };
    let pairs = [(Direction::Up, &caller, &node), (Direction::Down, &node, &caller)];
    for (direction, from, to) in pairs {
        let _ = from.set_nodelay(true);
        let (Ok(from), Ok(to)) = (from.try_clone(), to.try_clone()) else { return };
        locked(&shared.streams).extend(from.try_clone());
        let (sender, receiver) = channel();
        let (reading, writing) = (Arc::clone(shared), Arc::clone(shared));
        std::thread::spawn(move || read(&reading, number, direction, from, &sender));
        std::thread::spawn(move || write(&writing, to, &receiver));
    }
}

/// Reads messages from one stream until the stream is closed.
fn read(
    shared: &Shared,
    number: usize,
    direction: Direction,
    mut from: TcpStream,
    sender: &Sender<(Instant, Vec<u8>)>,
) {
    let (mut buffer, mut chunk) = (Vec::new(), vec![0; 64 * 1024]);
    while let Ok(length) = from.read(&mut chunk) {
        if length == 0 {
            break;
        }
        buffer.extend_from_slice(&chunk[..length]);
        while let Some(portion) = take_portion(&mut buffer) {
            for bytes in shared.pass(number, direction, portion) {
                let due = Instant::now() + shared.draw_delay();
                if sender.send((due, bytes)).is_err() {
                    return;
                }
            }
        }
    }
    let mut recordings = locked(&shared.recordings);
    recordings[number].ended.get_or_insert(direction);
    drop(recordings);
    let _ = sender.send((Instant::now(), buffer));
}

fn take_portion(buffer: &mut Vec<u8>) -> Option<Vec<u8>> {
    let head = buffer.first_chunk()?;
    let length = 2 + usize::from(u16::from_be_bytes(*head));
    if buffer.len() < length {
        return None;
    }
    let rest = buffer.split_off(length);
    Some(std::mem::replace(buffer, rest))
}

fn write(shared: &Shared, mut to: TcpStream, receiver: &Receiver<(Instant, Vec<u8>)>) {
    while let Ok((due, bytes)) = receiver.recv() {
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        let limit = locked(&shared.conditions).bytes_per_s;
        if let Some(limit) = limit {
            std::thread::sleep(Duration::from_micros(bytes.len() as u64 * 1_000_000 / limit));
        }
        shared.wait_while_held();
        if to.write_all(&bytes).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Both);
}

impl Shared {
    fn wait_while_held(&self) {
        while locked(&self.conditions).blackhole && !self.stop.load(Ordering::Acquire) {
            std::thread::sleep(LOOK);
        }
    }

    fn draw_delay(&self) -> Duration {
        let Conditions { delay, jitter, .. } = *locked(&self.conditions);
        let drawn = self.rng.fetch_add(0x9E37_79B9_7F4A_7C15, Ordering::Relaxed);
        let mixed = (drawn ^ (drawn >> 31)).wrapping_mul(0xBF58_476D_1CE4_E5B9) >> 40;
        let share = f64::from(u32::try_from(mixed).expect("24 bits")) / f64::from(1 << 24);
        delay + jitter.mul_f64(share)
    }

    /// Records a message, applies any planned tampering to it, and returns the data to forward.
    fn pass(&self, number: usize, direction: Direction, portion: Vec<u8>) -> Vec<Vec<u8>> {
        let mut recordings = locked(&self.recordings);
        let recording = &mut recordings[number];
        let side = if direction == Direction::Up { &mut recording.up } else { &mut recording.down };
        let at = side.len();
        side.push(portion.clone());
        let mut plan = locked(&self.plan);
        match plan.take_if(|plan| plan.direction == direction && plan.at <= at) {
            None => vec![portion],
            Some(Plan { tamper, .. }) => {
                recording.meddled = true;
                play(tamper, portion)
            }
        }
    }
}

fn play(tamper: Tamper, mut portion: Vec<u8>) -> Vec<Vec<u8>> {
    match tamper {
        Tamper::Flip(bit) => {
            let bits = isize::try_from(portion.len() * 8).expect("a portion is short");
            let bit = bit.rem_euclid(bits).unsigned_abs();
            portion[bit / 8] ^= 0x80 >> (bit % 8);
            vec![portion]
        }
        Tamper::Twice => vec![portion.clone(), portion],
        Tamper::Omit => Vec::new(),
        Tamper::Before(bytes) => vec![bytes, portion],
        Tamper::Cut(length) => {
            portion.truncate(length);
            vec![portion]
        }
    }
}
