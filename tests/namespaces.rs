//! Builds a simulated network for one test. Each host has its own network namespace. Another
//! namespace contains the bridge between the hosts, and the test itself runs there. Building the
//! network requires root rights and the command `ip`.

use std::fs::File;
use std::net::Ipv4Addr;
use std::os::fd::AsFd as _;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// The names of all namespaces begin with this text and the process id.
const PREFIX: &str = "tern-test-";

/// A network of hosts, whose namespaces are removed when this value is dropped.
#[derive(Debug)]
pub struct Network {
    hosts: u8,
    /// Tells this network apart from the other networks of this process.
    number: u32,
}

fn ip(arguments: &[&str]) -> Result<(), String> {
    let output = Command::new("ip").args(arguments).output().map_err(|e| format!("ip: {e}"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    let line = || format!("ip {}: {}", arguments.join(" "), said.trim());
    if output.status.success() { Ok(()) } else { Err(line()) }
}

fn run(arguments: &[&str]) {
    ip(arguments).unwrap_or_else(|why| panic!("{why}"));
}

/// Removes the namespaces that killed tests have left behind.
fn sweep() {
    let Ok(all) = std::fs::read_dir("/run/netns") else { return };
    for one in all.flatten().filter_map(|one| one.file_name().into_string().ok()) {
        let pid = one.strip_prefix(PREFIX).and_then(|rest| rest.split('-').next());
        let gone = |pid: &str| !std::path::Path::new("/proc").join(pid).exists();
        if pid.is_some_and(gone) {
            let _ = ip(&["netns", "del", &one]);
        }
    }
}

impl Network {
    /// Builds a network with the hosts 1 to `hosts`, and connects each host to the bridge.
    ///
    /// * Errors: the text says why this machine cannot create network namespaces.
    pub fn build(hosts: u8) -> Result<Self, String> {
        sweep();
        static BUILT: AtomicU32 = AtomicU32::new(0);
        let network = Self { hosts, number: BUILT.fetch_add(1, Ordering::Relaxed) };
        let hub = network.name(0);
        ip(&["netns", "add", &hub])?;
        ip(&["-n", &hub, "link", "add", "bridge", "type", "bridge"])?;
        ip(&["-n", &hub, "link", "set", "lo", "up"])?;
        ip(&["-n", &hub, "link", "set", "bridge", "up"])?;
        // The bridge connects to hosts from the address that it gets first. Hosts can send to this
        // address even while the bridge's other addresses are blocked.
        ip(&["-n", &hub, "address", "add", &format!("{}/24", Self::hub()), "dev", "bridge"])?;
        for host in 1..=hosts {
            let (space, port) = (network.name(host), format!("port{host}"));
            ip(&["netns", "add", &space])?;
            let pair = ["link", "add", &port, "type", "veth", "peer", "name", "eth0"];
            ip(&[&["-n", &hub], &pair[..], &["netns", &space]].concat())?;
            ip(&["-n", &hub, "link", "set", &port, "master", "bridge", "up"])?;
            let address = format!("{}/24", Self::host(host));
            ip(&["-n", &space, "address", "add", &address, "dev", "eth0"])?;
            ip(&["-n", &space, "link", "set", "lo", "up"])?;
            ip(&["-n", &space, "link", "set", "eth0", "up"])?;
            // The address at which other hosts reach this host. This address belongs to the bridge,
            // so that a relay on the bridge sees all traffic.
            let front = format!("{}/24", Self::front(host));
            ip(&["-n", &hub, "address", "add", &front, "dev", "bridge"])?;
        }
        Ok(network)
    }

    /// Returns the name of a host's namespace. Host number 0 is the Ethernet bridge between the
    /// other hosts.
    pub fn name(&self, host: u8) -> String {
        format!("{PREFIX}{}-{}-{host}", std::process::id(), self.number)
    }

    /// Returns the host's own address.
    pub fn host(host: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 213, 0, host)
    }

    /// Returns the address on the bridge for a relay in front of a host.
    pub fn front(host: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 213, 0, 100 + host)
    }

    /// Returns the bridge's own address.
    pub fn hub() -> Ipv4Addr {
        Ipv4Addr::new(10, 213, 0, 254)
    }

    /// Moves this thread into the namespace of the bridge. Threads and processes that this thread
    /// starts later also run in this namespace.
    pub fn enter(&self) {
        let space = File::open(format!("/run/netns/{}", self.name(0))).expect("it was made");
        move_into_link_name_space(space.as_fd(), Some(LinkNameSpaceType::Network))
            .expect("whoever made it may enter it");
    }

    /// Returns a script that runs a program in the namespace of a host, and passes on its
    /// arguments.
    pub fn script(&self, host: u8, program: &str) -> String {
        format!("#!/bin/sh\nexec ip netns exec {} '{program}' \"$@\"\n", self.name(host))
    }

    /// Disconnects a host from the network, or connects it again.
    pub fn cable(&self, host: u8, plugged: bool) {
        let state = if plugged { "up" } else { "down" };
        run(&["-n", &self.name(host), "link", "set", "eth0", state]);
    }

    /// Blocks all traffic from a host to an address if `on` is true, and allows it again if `on` is
    /// false.
    pub fn blackhole(&self, host: u8, to: Ipv4Addr, on: bool) {
        let verb = if on { "add" } else { "del" };
        run(&["-n", &self.name(host), "route", verb, "blackhole", &format!("{to}/32")]);
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for host in 0..=self.hosts {
            let _ = ip(&["netns", "del", &self.name(host)]);
        }
    }
}
