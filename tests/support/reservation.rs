//! Gives out numbers, for ports and addresses, that no other running test holds. Tests are threads
//! of one process under `cargo test`, and processes under nextest.

use std::collections::BTreeMap;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{Mutex, PoisonError};

/// Tests begin their search at different numbers, so that a number is seldom reused at once.
const STARTS: u32 = 128;

/// Reserves a number below `count` for which `is_usable` holds, until this process ends.
pub(crate) fn reserve(kind: &str, count: u16, is_usable: impl Fn(u16) -> bool) -> u16 {
    // The kernel frees an abstract socket's name also when the process is killed. The name holds
    // within one network namespace, and the map across those that this process enters.
    static HELD: Mutex<BTreeMap<String, UnixDatagram>> = Mutex::new(BTreeMap::new());
    let mut held = HELD.lock().unwrap_or_else(PoisonError::into_inner);
    let first = u16::try_from(std::process::id() % STARTS).expect("small");
    for number in (first..count).chain(0..first) {
        let name = format!("tern-test-{kind}-{number}");
        let address = SocketAddr::from_abstract_name(&name).expect("a short name");
        if !held.contains_key(&name)
            && let Ok(socket) = UnixDatagram::bind_addr(&address)
            && is_usable(number)
        {
            held.insert(name, socket);
            return number;
        }
    }
    panic!("all {count} {kind} are taken");
}
