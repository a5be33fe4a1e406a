//! Builds a simulated network for one test. Each host has its own network namespace. A separate
//! namespace contains the Ethernet bridge that connects the hosts. The test itself runs in the same
//! namespace as the Ethernet bridge. Creating the network namespaces requires root privileges and
//! the `ip` command.

use std::fs::File;
use std::net::Ipv4Addr;
use std::os::fd::AsFd as _;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// The name of every test namespace begins with this prefix, followed by the process id.
const PREFIX: &str = "tern-test-";

/// A network of simulated hosts. Dropping this value removes the hosts' namespaces.
#[derive(Debug)]
pub struct Network {
    hosts: u8,
    /// Distinguishes this network from the other networks that the same process has created.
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

/// Removes network namespaces that were left behind when an earlier test process was killed.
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
    /// Builds a network of hosts numbered from 1 to `hosts`, and connects each host to the Ethernet
    /// bridge.
    ///
    /// Panics with the reason if this machine cannot create network namespaces.
    pub fn build(hosts: u8) -> Self {
        Self::try_build(hosts)
            .unwrap_or_else(|why| panic!("this test needs root and network namespaces: {why}"))
    }

    fn try_build(hosts: u8) -> Result<Self, String> {
        sweep();
        static BUILT: AtomicU32 = AtomicU32::new(0);
        let network = Self { hosts, number: BUILT.fetch_add(1, Ordering::Relaxed) };
        let hub = network.name(0);
        ip(&["netns", "add", &hub])?;
        ip(&["-n", &hub, "link", "add", "bridge", "type", "bridge"])?;
        ip(&["-n", &hub, "link", "set", "lo", "up"])?;
        ip(&["-n", &hub, "link", "set", "bridge", "up"])?;
        // Linux uses the Ethernet bridge's first IP address as the source address when the test
        // connects to a host. Assign the `Self::hub()` address to the bridge first, so that it
        // becomes the source address of the test's connections. No injected network fault ever
        // blocks this address. This way, the test process can always receive replies from the
        // simulated hosts.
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
            // Add the IP address that other hosts use to reach this host. That address belongs to
            // the Ethernet bridge, not to the host's own network interface. The test's TCP proxy
            // (`Proxy`) can thus listen on the address and intercept the host's incoming
            // connections.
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

    /// Returns the IP address of the host's own network interface.
    pub fn host(host: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 213, 0, host)
    }

    /// Returns the IP address on which the test's TCP proxy (`Proxy`) accepts connections for the
    /// given host. The address belongs to the Ethernet bridge.
    pub fn front(host: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 213, 0, 100 + host)
    }

    /// Returns the primary IP address of the Ethernet bridge.
    pub fn hub() -> Ipv4Addr {
        Ipv4Addr::new(10, 213, 0, 254)
    }

    /// Moves the calling thread into the network namespace of the Ethernet bridge. Threads and
    /// processes that the calling thread spawns afterwards inherit the namespace.
    pub fn enter(&self) {
        let space = File::open(format!("/run/netns/{}", self.name(0))).expect("it was made");
        move_into_link_name_space(space.as_fd(), Some(LinkNameSpaceType::Network))
            .expect("whoever made it may enter it");
    }

    /// Returns a shell script that runs `program` in a host's network namespace. The script
    /// forwards its own arguments to the program.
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
