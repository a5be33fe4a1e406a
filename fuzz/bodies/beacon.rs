//! Reads bytes as a multicast datagram, and as the address inside an authentic one.

use cluster::discovery::beacon::BeaconKey;

/// Runs one input of the fuzzer.
pub fn run(data: &[u8]) {
    let key = BeaconKey::new(&[1; 32]);
    assert_eq!(key.open(data), None, "no beacon is made without the key");
    let text = String::from_utf8_lossy(data);
    if let Some(address) = key.open(&key.seal(&text)) {
        assert_eq!(key.open(&key.seal(&address.to_string())), Some(address));
    }
}
