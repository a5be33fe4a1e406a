//! Tests the simulator with short but complete runs.

mod cluster;
mod known_faults;
mod radio;

use super::*;
use crate::measures::Measure;
use crate::trace::{Format, Trace};

const CALM: &str = r#"
    title = "a calm minute"
    duration = "60s"
    settle = "30s"
    [workload]
    uplink_every = "5s"
    confirmed = 1.0
    downlink_every = "15s"
    [expect]
    joined = 1
    accepted = 5
"#;

/// Memory limit of a run in MiB. The limit is high because all tests run in one process, so their
/// memory usage adds up.
pub(super) const MEMORY_MIB: u32 = 8_192;

/// Runs a scenario on a separate thread, so that it shares no state with other tests.
pub(super) fn run_apart(text: &str, seed: u64) -> Report {
    let mut scenario = Scenario::parse("t.toml", text).unwrap();
    scenario.bounds.memory_mib = MEMORY_MIB;
    let thread = std::thread::spawn(move || {
        let record = Record::new(Trace::new(Format::Silent, Box::new(std::io::sink())));
        run(&scenario, seed, &[], &record)
    });
    thread.join().unwrap()
}

#[test]
fn a_calm_minute_brings_everything_and_repeats_to_the_last_byte() {
    let report = run_apart(CALM, 3);
    assert_eq!(report.exit_code(), 0, "{report:?}");
    assert!(report.counts.downlinks >= 1, "{report:?}");
    assert_eq!(report.counts.accepted, report.counts.delivered);
    let again = run_apart(CALM, 3);
    assert_eq!((report.events, report.digest), (again.events, again.digest.clone()));
    assert_ne!(again.digest, run_apart(CALM, 4).digest);
}

#[test]
fn what_does_not_come_about_is_reported_and_no_violation() {
    let report = run_apart(&CALM.replace("accepted = 5", "accepted = 500"), 3);
    assert_eq!(report.exit_code(), 3, "{report:?}");
    assert!(report.unmet[0].contains("at least 500 uplinks"), "{report:?}");
}

#[test]
fn a_gateway_nobody_hears_brings_no_violation_and_a_healed_one_every_device() {
    let deaf = CALM.replace("[workload]", "[gateways]\nhears = 0.0\n[workload]");
    let report = run_apart(&deaf, 3);
    assert_eq!((report.exit_code(), report.measures.get(Measure::Asked)), (0, 0), "{report:?}");
    assert!(report.counts.acknowledged >= 4, "two of each: {report:?}");
}

#[test]
fn a_command_for_a_deleted_device_ends_in_an_event() {
    assert_eq!(run_apart(include_str!("refused_command.toml"), 2).failures(), [""; 0]);
}

#[test]
fn every_seed_of_a_swarm_draws_a_scenario() {
    for text in [
        include_str!("../../../scenarios/swarm.toml"),
        include_str!("../../../scenarios/disaster_swarm.toml"),
        include_str!("../../../scenarios/radio_swarm.toml"),
    ] {
        let swarm = Scenario::parse("swarm.toml", text).unwrap();
        for seed in 0..300 {
            assert_eq!(swarm.for_seed(seed).err(), None, "{}, seed {seed}", swarm.title);
        }
    }
}
