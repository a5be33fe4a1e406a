//! A simple UDP load balancer for gateways. The balancer forwards datagrams round-robin to the
//! nodes whose `/health/ready` returns 200. The balancer ignores a datagram's content and sender
//! when it picks a node.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The interval between a node's health checks, and the timeout for each check.
const ASK_EVERY: Duration = Duration::from_millis(100);
const ANSWER_MAX: Duration = Duration::from_millis(300);
/// How often each thread checks whether the balancer is shutting down.
const TICK: Duration = Duration::from_millis(50);

/// A node that receives datagrams from the balancer.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// UDP address at which the node receives datagrams from gateways.
    pub udp: SocketAddr,
    /// HTTP address for the health checks of the node.
    pub http: SocketAddr,
}

/// The time and destination of a forwarded uplink.
#[derive(Clone, Copy, Debug)]
pub struct Forwarded {
    /// The time at which the balancer forwarded the uplink.
    pub at: Instant,
    /// The node that received the uplink, as an index into the list of nodes.
    pub node: usize,
}

struct Shared {
    socket: UdpSocket,
    targets: Vec<Target>,
    ready: Vec<AtomicBool>,
    /// Forwarded uplinks. Each uplink is keyed by its `tmst` field, the gateway's microsecond
    /// counter.
    uplinks: Mutex<BTreeMap<u32, Forwarded>>,
    stop: AtomicBool,
}

/// A running load balancer, which stops when it is dropped.
pub struct Balancer {
    shared: Arc<Shared>,
    address: SocketAddr,
}

impl std::fmt::Debug for Balancer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Balancer({})", self.address)
    }
}

impl Balancer {
    /// Starts the load balancer. A node is treated as not ready until it has passed a health check.
    pub fn start(at: SocketAddr, targets: Vec<Target>) -> Self {
        let socket = UdpSocket::bind(at).expect("a port for the balancer");
        socket.set_read_timeout(Some(TICK)).expect("a time limit");
        let address = socket.local_addr().expect("it is bound");
        let ready = targets.iter().map(|_| AtomicBool::new(false)).collect();
        let (uplinks, stop) = (Mutex::default(), AtomicBool::new(false));
        let shared = Arc::new(Shared { socket, targets, ready, uplinks, stop });
        for node in 0..shared.targets.len() {
            let shared = Arc::clone(&shared);
            std::thread::spawn(move || look(&shared, node));
        }
        let mine = Arc::clone(&shared);
        std::thread::spawn(move || forward(&mine));
        Self { shared, address }
    }

    /// Returns the address at which the balancer receives datagrams from gateways.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the number of ready nodes.
    pub fn ready(&self) -> usize {
        self.shared.ready.iter().filter(|ready| ready.load(Ordering::Acquire)).count()
    }

    /// Returns the forwarded uplinks. Each uplink is keyed by its `tmst` field, the gateway's
    /// microsecond counter. The result does not contain uplinks that arrived while no node was
    /// ready.
    pub fn uplinks(&self) -> BTreeMap<u32, Forwarded> {
        self.shared.uplinks.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Release);
    }
}

/// Repeatedly checks the health of one node until the balancer stops.
fn look(shared: &Shared, node: usize) {
    while !shared.stop.load(Ordering::Acquire) {
        let ready = is_ready(shared.targets[node].http).unwrap_or(false);
        shared.ready[node].store(ready, Ordering::Release);
        std::thread::sleep(ASK_EVERY);
    }
}

fn is_ready(http: SocketAddr) -> Option<bool> {
    let mut stream = TcpStream::connect_timeout(&http, ANSWER_MAX).ok()?;
    stream.set_read_timeout(Some(ANSWER_MAX)).ok()?;
    let ask = b"GET /health/ready HTTP/1.1\r\nHost: balancer\r\nConnection: close\r\n\r\n";
    stream.write_all(ask).ok()?;
    let mut head = [0; 12];
    stream.read_exact(&mut head).ok()?;
    Some(head.ends_with(b" 200"))
}

fn forward(shared: &Arc<Shared>) {
    let mut ways: BTreeMap<(SocketAddr, usize), UdpSocket> = BTreeMap::new();
    let (mut buffer, mut next) = (vec![0; 65_535], 0);
    while !shared.stop.load(Ordering::Acquire) {
        let Ok((length, gateway)) = shared.socket.recv_from(&mut buffer) else { continue };
        let count = shared.targets.len();
        let is_ready = |node: &usize| shared.ready[*node].load(Ordering::Acquire);
        let Some(node) = (next..next + count).map(|at| at % count).find(is_ready) else { continue };
        next = node + 1;
        let way = ways.entry((gateway, node)).or_insert_with(|| open(shared, gateway, node));
        if let Some(tmst) = tmst_of(&buffer[..length]) {
            let forwarded = Forwarded { at: Instant::now(), node };
            let mut uplinks = shared.uplinks.lock().unwrap_or_else(PoisonError::into_inner);
            uplinks.insert(tmst, forwarded);
        }
        // Sending fails if the node has died. If sending fails, the datagram is dropped, and the
        // next datagram goes to another node.
        let _ = way.send(&buffer[..length]);
    }
}

/// Opens a socket that carries one gateway's traffic to one node, and relays the node's responses
/// back to the gateway.
fn open(shared: &Arc<Shared>, gateway: SocketAddr, node: usize) -> UdpSocket {
    let way = UdpSocket::bind(("0.0.0.0", 0)).expect("a socket");
    way.connect(shared.targets[node].udp).expect("an address");
    way.set_read_timeout(Some(TICK)).expect("a time limit");
    let (back, shared) = (way.try_clone().expect("a second handle"), Arc::clone(shared));
    std::thread::spawn(move || {
        let mut buffer = vec![0; 65_535];
        while !shared.stop.load(Ordering::Acquire) {
            if let Ok(length) = back.recv(&mut buffer) {
                let _ = shared.socket.send_to(&buffer[..length], gateway);
            }
        }
    });
    way
}

/// Extracts the `tmst` field (the gateway's microsecond counter) from an uplink datagram.
fn tmst_of(datagram: &[u8]) -> Option<u32> {
    let text = std::str::from_utf8(datagram.get(12..)?).ok()?;
    let (_, rest) = text.split_once("\"tmst\":")?;
    let end = rest.find(|digit: char| !digit.is_ascii_digit())?;
    rest[..end].parse().ok()
}
