//! Fills an MQTT route table with ten million topic filters, 10% of which contain a wildcard.
//! Prints the table's memory use and the latency distribution of individual operations. Each
//! operation is timed separately, because an average would hide an occasional very slow insertion.
#![allow(clippy::print_stdout, reason = "the figures are the result")]

use std::hint::black_box;
use std::time::{Duration, Instant};

use mqtt::{RouteTable, TopicFilter, TopicName};

const ROUTES: u64 = 10_000_000;

/// Returns the MQTT topic for a device. The device index is hashed, so that consecutive devices do
/// not get alphabetically ordered topics.
fn topic(number: u64, last: &str) -> String {
    let mixed = number.wrapping_mul(0x9E37_79B9) & 0xFFFF_FFFF;
    format!("site/{}/{mixed:08x}/{last}", mixed % 1_000)
}

fn resident_mb() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("Linux");
    line.trim_end_matches("kB").trim().parse::<u64>().expect("a number") * 1_024 / 1_000_000
}

fn print(what: &str, mut times: Vec<Duration>) {
    times.sort_unstable();
    let [median, p99, longest] = [50, 99, 100].map(|part| times[(times.len() - 1) * part / 100]);
    let slow = times.iter().filter(|time| time.as_millis() >= 1).count();
    println!("{what}: median {median:?}, p99 {p99:?}, longest {longest:?}, {slow} above 1 ms");
}

fn timed<T>(work: impl FnOnce() -> T) -> Duration {
    let since = Instant::now();
    black_box(work());
    since.elapsed()
}

fn main() {
    let (before, mut table) = (resident_mb(), RouteTable::default());
    let seat = table.take_slot().expect("an empty table");
    let insert = |number| {
        let filter = topic(number, if number % 10 == 0 { "#" } else { "state" });
        let filter = TopicFilter::parse(&filter).expect("a filter");
        timed(|| table.insert(&filter, seat))
    };
    print("insert", (0..ROUTES).map(insert).collect());
    println!("memory: {} MB for {ROUTES} routes", resident_mb() - before);
    let lookup = |number| {
        let name = TopicName::parse(&topic(number, "state")).expect("a name");
        timed(|| assert!(table.lookup(&name).contains(seat)))
    };
    print("lookup", (0..ROUTES).step_by(7).map(lookup).collect());
    table.leave(seat);
    let step = || table.needs_sweep().then(|| timed(|| table.sweep()));
    print("step of the sweep", std::iter::from_fn(step).collect());
}
