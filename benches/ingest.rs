//! Measures how long a node takes to process an uplink, excluding disk and network I/O. Timing
//! starts when the PUSH_DATA arrives and ends when the node adds the uplink to the event log. For a
//! confirmed uplink, the benchmark continues until the node sends the acknowledgement in a
//! PULL_RESP. The measured work includes checking the MIC, deduplicating the uplink, and creating
//! and applying the Raft log entry. A second benchmark measures only how long it takes to apply the
//! log entries.

use std::time::Duration;

use criterion::{BatchSize, Criterion, Throughput, criterion_group, criterion_main};
use store::State;
use tests::loopback::{Abp, Loopback};

const DEVICES: u32 = 1_000;

struct Fleet {
    loopback: Loopback,
    devices: Vec<Abp>,
    sent: u32,
}

impl Fleet {
    fn new() -> Self {
        let mut loopback = Loopback::new();
        let devices = (0..DEVICES).map(|number| loopback.add_device(number)).collect();
        Self { loopback, devices, sent: 0 }
    }

    /// Passes one uplink from each device to the node. The method then advances the node's clock by
    /// 2 s. Two seconds is long enough for the node to deduplicate, commit and, if necessary,
    /// acknowledge every uplink.
    fn round(&mut self, confirmed: bool) {
        for device in &self.devices {
            let push = device.push(self.sent, confirmed, self.sent.wrapping_mul(10_000));
            self.loopback.datagram(&push);
        }
        self.sent += 1;
        self.loopback.pass(Duration::from_secs(2));
        assert_eq!(self.loopback.events.len(), self.devices.len(), "each frame became one event");
        self.loopback.events.clear();
        self.loopback.datagrams.clear();
        self.loopback.log.clear();
    }
}

fn ingest(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("ingest");
    group.throughput(Throughput::Elements(u64::from(DEVICES)));
    group.sample_size(10);
    for (name, confirmed) in [("unconfirmed", false), ("confirmed", true)] {
        let mut fleet = Fleet::new();
        group.bench_function(name, |bencher| bencher.iter(|| fleet.round(confirmed)));
    }
    group.finish();
}

/// Measures how fast the state machine applies Raft log entries. The entries contain one uplink
/// from each device.
fn apply(criterion: &mut Criterion) {
    let mut loopback = Loopback::new();
    let devices: Vec<_> = (0..DEVICES).map(|number| loopback.add_device(number)).collect();
    let mut before = State::new();
    for (index, entry) in core::mem::take(&mut loopback.log) {
        before.apply(index, &entry).expect("this binary wrote the entry");
    }
    for device in &devices {
        loopback.datagram(&device.push(1, false, 10_000));
    }
    loopback.pass(Duration::from_secs(2));
    let round = loopback.log;
    let mut group = criterion.benchmark_group("apply");
    group.throughput(Throughput::Elements(u64::from(DEVICES)));
    group.bench_function("uplinks", |bencher| {
        let apply = |mut state: State| {
            for (index, entry) in &round {
                state.apply(*index, entry).expect("this binary wrote the entry");
            }
            state
        };
        bencher.iter_batched(|| before.clone(), apply, BatchSize::LargeInput);
    });
    group.finish();
}

criterion_group!(benches, ingest, apply);
criterion_main!(benches);
