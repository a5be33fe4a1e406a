//! Fuzzes the parsers of TS003, TS004 and TS005, and the encoder of fragments. A payload that
//! parses gives the same commands behind another command. Fragments are linear in the block.

use std::fmt::Debug;

use lorawan::app_layer::fec::{FRAGMENTS_MAX, fragment};
use lorawan::app_layer::fragmentation::Session;
use lorawan::app_layer::{CommandError, PackageVersion, clock_sync, multicast_setup};

const PACKAGE_VERSION_ANS: [u8; 3] = [0, 1, 1];

/// Parses the input as the payload of each package, and encodes it as a block.
pub fn run(bytes: &[u8]) {
    check(bytes, clock_sync::parse);
    check(bytes, multicast_setup::parse);
    for version in [PackageVersion::V1, PackageVersion::V2] {
        let session = Session {
            version,
            index: 0,
            fragment_size: 1,
            block_ack_delay: 0,
            descriptor: [0; 4],
            block: &[],
        };
        check(bytes, |payload| session.parse(payload));
        encode(version, bytes);
    }
}

fn check<T: PartialEq + Debug>(
    bytes: &[u8],
    parse: impl Fn(&[u8]) -> Result<Vec<T>, CommandError>,
) {
    let parsed = parse(bytes);
    assert!(parsed.iter().all(|commands| 2 * commands.len() <= bytes.len()));
    assert_eq!(parse(&[&PACKAGE_VERSION_ANS, bytes].concat()), parsed);
}

fn encode(version: PackageVersion, bytes: &[u8]) {
    let [size, low, high, block @ ..] = bytes else { return };
    let number = u16::from_le_bytes([*low, *high]) & FRAGMENTS_MAX;
    let [upper, lower, whole] = [0xF0, 0x0F, 0xFF].map(|mask| {
        let block: Vec<u8> =
            block.iter().take(FRAGMENTS_MAX.into()).map(|byte| byte & mask).collect();
        fragment(version, &block, *size, number)
    });
    assert_eq!(whole.len(), usize::from(*size));
    assert!(upper.iter().zip(lower).map(|(upper, lower)| upper ^ lower).eq(whole));
}
