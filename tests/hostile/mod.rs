//! Sends bad input to a real server process over real sockets. The server must survive the bad
//! input. It must also report each rejection in its metrics, labelled with a reason, and in
//! `tern watch`. The server must not write bad input to the Raft log, use unbounded memory, or
//! flood its log output.
//!
//! Each test starts its own server. At the end, the test calls [`StateSnapshot::compare`] to check
//! that the bad input has not changed the server's state. To rerun a single test, use a command
//! like `cargo test -p tern --test main hostile::udp -- --nocapture`.
#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a test ends by panicking, and tells")]

mod flood;
mod http;
mod mqtt;
mod udp;
mod wire;

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use tests::{Tern, eventually};

/// Maximum time to wait for the server to react, allowing for a busy machine.
const SOON: Duration = Duration::from_secs(15);
/// Maximum number of bytes that the server process is allowed to print after startup.
const PRINTED_MAX: usize = 2_048;

/// Starts a server with its own ports and data folder.
fn server() -> Tern {
    server_as(Path::new(env!("CARGO_BIN_EXE_tern")))
}

fn server_as(binary: &Path) -> Tern {
    let mut tern = Tern::prepare(binary, "EU868", &[]);
    // These tests measure memory, of which the allocator would keep some 20 MiB that are free.
    tern.export("MIMALLOC_PURGE_DELAY", "0");
    tern.start_again();
    tern
}

/// Sends a GET request over the server's Unix socket, which a flood of TCP connections cannot
/// block.
fn local(tern: &Tern, path: &str) -> String {
    let mut stream = UnixStream::connect(tern.data().join("tern.sock")).expect("the socket");
    stream.set_read_timeout(Some(SOON)).unwrap();
    write!(stream, "GET {path} HTTP/1.1\r\nHost: tern\r\nConnection: close\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    assert!(answer.starts_with("HTTP/1.1 200"), "{path}: {answer}");
    answer.split_once("\r\n\r\n").expect("a body").1.to_owned()
}

fn local_json(tern: &Tern, path: &str) -> Value {
    serde_json::from_str(&local(tern, path)).expect("JSON")
}

/// A snapshot of every server metric that has a `reason` label. The map's key is the metric's name
/// and the value of its `reason` label.
#[derive(Clone, Debug, Default)]
struct Counters(BTreeMap<(String, String), u64>);

impl Counters {
    fn read(tern: &Tern) -> Self {
        let text = local(tern, "/metrics");
        let sample = |line: &str| {
            let (name, rest) = line.split_once("{reason=\"")?;
            let (reason, value) = rest.split_once("\"} ")?;
            Some(((name.to_owned(), reason.to_owned()), value.parse().ok()?))
        };
        Self(text.lines().filter_map(sample).collect())
    }

    fn get(&self, name: &str, reason: &str) -> u64 {
        self.0.get(&(name.to_owned(), reason.to_owned())).copied().unwrap_or(0)
    }

    /// Returns the total of one metric across all values of its `reason` label.
    fn sum(&self, name: &str) -> u64 {
        self.0.iter().filter(|((of, _), _)| of == name).map(|(_, value)| value).sum()
    }
}

/// Waits until a metric reaches the expected value, and panics if the metric exceeds that value.
fn counted(tern: &Tern, name: &str, reason: &str, value: u64, case: &str) {
    let mut seen = 0;
    let what = format!("{case}: {name}{{reason={reason:?}}} {value}");
    eventually(&what, SOON, || {
        seen = Counters::read(tern).get(name, reason);
        (seen >= value).then_some(())
    });
    assert_eq!(seen, value, "{case}: {name}{{reason={reason:?}}}");
}

/// Returns the kind and the text of each line that `tern watch` would show.
fn watched(tern: &Tern) -> Vec<(String, String)> {
    let (mut lines, mut after) = (Vec::new(), 0);
    loop {
        let page = local_json(tern, &format!("/api/v1/watch?after={after}"));
        let items = page["lines"].as_array().expect("lines").clone();
        if items.is_empty() {
            return lines;
        }
        after = page["next"].as_u64().expect("a number");
        let text = |item: &Value, name: &str| item[name].as_str().unwrap_or_default().to_owned();
        lines.extend(items.iter().map(|item| (text(item, "kind"), text(item, "verdict"))));
    }
}

/// Waits until the `tern watch` feed has an entry that contains `needle`. Only entries in the
/// category `kind`, such as `mqtt`, are searched.
fn seen(tern: &Tern, kind: &str, needle: &str) {
    let mut lines = Vec::new();
    let line = eventually(&format!("a {kind} line with {needle:?}"), SOON, || {
        lines = watched(tern);
        let found = lines.iter().find(|(of, text)| of == kind && text.contains(needle));
        found.map(|(_, verdict)| verdict.clone())
    });
    assert!(line.chars().count() <= 400, "a line for a screen: {line}");
}

/// Returns the resident memory of the server, in KiB.
pub(crate) fn resident_kib(tern: &Tern) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", tern.pid())).expect("alive");
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).expect("VmRSS");
    line.split_ascii_whitespace().nth(1).and_then(|kib| kib.parse().ok()).expect("a number")
}

/// Returns the number of files and sockets that the server has open.
pub(crate) fn open_files(tern: &Tern) -> usize {
    std::fs::read_dir(format!("/proc/{}/fd", tern.pid())).expect("alive").count()
}

/// One address gets 20 audit records a minute, and a test may reach into a third minute.
const REFUSALS_MAX: u64 = 60;

/// The parts of a server's state that bad input must not change.
struct StateSnapshot {
    pid: u32,
    applied: u64,
    refusals: u64,
    events: Value,
    printed: usize,
    resident_kib: u64,
}

impl StateSnapshot {
    fn of(tern: &Tern) -> Self {
        let node = local_json(tern, "/api/v1/node");
        let refusals = local_json(tern, "/api/v1/audit?outcome=refused&limit=1000");
        assert!(node["applied"].as_u64().is_some_and(|applied| applied > 0), "{node}");
        Self {
            pid: tern.pid(),
            applied: node["applied"].as_u64().unwrap(),
            refusals: refusals["records"].as_array().unwrap().len() as u64,
            events: node["events"].clone(),
            printed: tern.log().len(),
            resident_kib: resident_kib(tern),
        }
    }

    /// Checks that the server is ready and has not restarted since this state was captured. The
    /// server's memory usage must not have increased by more than `kib` KiB. The Raft log must have
    /// gained only the audit records of refusals, and the server must have printed very little.
    fn compare(&self, tern: &Tern, kib: u64) {
        let after = Self::of(tern);
        assert_eq!(after.pid, self.pid);
        let (entries, refusals) = (after.applied - self.applied, after.refusals - self.refusals);
        // One more entry notes that an API key was used.
        assert!(
            entries <= refusals + 1 && refusals <= REFUSALS_MAX,
            "{entries} entries, {refusals}"
        );
        assert_eq!(after.events, self.events);
        let (status, body) = tern.get("/health/ready").expect("HTTP is served");
        assert_eq!(status, 200, "{body}");
        let printed = after.printed - self.printed;
        assert!(printed <= PRINTED_MAX, "{printed} bytes printed\n{}", tern.log());
        assert!(!tern.log().contains("panicked"), "{}", tern.log());
        let grown = after.resident_kib.saturating_sub(self.resident_kib);
        println!("memory: {} KiB before, {grown} KiB more after", self.resident_kib);
        assert!(grown <= kib, "{grown} KiB more memory than before, at most {kib}");
    }
}
