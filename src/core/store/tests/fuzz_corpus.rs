//! Writes the first inputs of the fuzz target `log_entries`, whose body explains their format.

use super::codec::entry;
use super::command_bytes::samples;
use super::*;
use crate::encode_entry;
use crate::limits::PREVIOUS_LEVEL;

/// A longer log would slow the fuzzer down.
const REPLAYED_MAX: usize = 500;

fn record(entry: &[u8], is_kept: bool) -> Vec<u8> {
    let [low, high] = u16::try_from(entry.len()).unwrap().to_le_bytes();
    [&[u8::from(is_kept), low, high], entry].concat()
}

/// A cluster with an active device, on which a command of each kind is tried.
fn every_command() -> Vec<u8> {
    let set_up = [
        Log::bootstrap(),
        Command::PutApplication(create(application(APPLICATION, TENANT, "app"))),
        Command::PutDeviceProfile(create(profile(PROFILE, Some(TENANT), "profile"))),
        Command::PutDevice(Box::new(create(device(DEVICE)))),
        activate(ADDRESS, 5),
    ];
    let set_up = set_up.into_iter().map(|command| (command, true));
    let commands = set_up.chain(samples().into_iter().map(|command| (command, false)));
    let records = commands.zip(0..).map(|((command, is_kept), number)| {
        let mut entry = entry(command);
        entry.proposals[0].request = RequestId([number; 16]);
        record(&encode_entry(&entry).unwrap(), is_kept)
    });
    records.flatten().collect()
}

fn busy_cluster() -> Vec<u8> {
    let entries = pinned_replay::entries_at(PREVIOUS_LEVEL);
    entries.iter().take(REPLAYED_MAX).flat_map(|entry| record(entry, true)).collect()
}

#[test]
fn the_fuzzer_begins_with_every_command() {
    let corpus = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fuzz/corpus/log_entries");
    for (name, bytes) in [("every_command", every_command()), ("busy_cluster", busy_cluster())] {
        let file = format!("{corpus}/story_{name}");
        if std::env::var_os("TERN_BLESS").is_some() {
            std::fs::write(&file, &bytes).unwrap();
        }
        assert!(std::fs::read(&file).unwrap() == bytes, "{name} is old: `make bless` writes it");
    }
}
