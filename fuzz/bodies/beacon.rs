//! Fuzzes the parser for beacons, the multicast datagrams in which nodes announce their addresses.
//! Each input is first parsed as a raw datagram. The fuzzer then builds a valid beacon and puts the
//! fuzz input in its address field. The fuzzer needs the correct key for this step, because the
//! parser authenticates a datagram before reading the address in it.

use cluster::discovery::beacon::BeaconKey;

/// Runs the fuzz target on one input.
pub fn run(data: &[u8]) {
    let key = BeaconKey::new(&[1; 32]);
    assert_eq!(key.open(data), None, "no beacon is made without the key");
    let text = String::from_utf8_lossy(data);
    if let Some(address) = key.open(&key.seal(&text)) {
        assert_eq!(key.open(&key.seal(&address.to_string())), Some(address));
    }
}
