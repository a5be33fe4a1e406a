//! Tests that log entries are read as they were written, and that the decoder refuses unknown
//! fields and malformed bytes.

use proptest::prelude::*;

use super::command_bytes::samples;
use super::*;
use crate::limits::ENTRY_BYTES_MAX;
use crate::{CodecError, decode_entry, decode_event_record, encode_entry, encode_event_record};

pub(super) fn entry(command: Command) -> Entry {
    let proposals = vec![Proposal::new(RequestId([5; 16]), command)];
    Entry { wall: wall(1), elapsed_micros: 2, proposals }
}

#[test]
fn what_is_written_is_read() {
    for command in samples() {
        let entry = entry(command);
        assert_eq!(decode_entry(&encode_entry(&entry).unwrap()), Ok(entry));
    }
    let mut log = Log::with_session();
    let record = log.propose(accept(uplink(8))).1.events.remove(0);
    assert_eq!(decode_event_record(&encode_event_record(&record)), Ok(record));
}

#[test]
fn what_is_not_understood_is_never_skipped() {
    let whole = encode_entry(&entry(Command::DeleteDevice(DEVICE))).unwrap();
    assert_eq!(decode_entry(&[]), Err(CodecError::Empty));
    let newer = [&[2], &whole[1..]].concat();
    assert_eq!(decode_entry(&newer), Err(CodecError::Version { seen: 2 }));
    let long = vec![1; ENTRY_BYTES_MAX + 1];
    assert_eq!(decode_entry(&long), Err(CodecError::TooLong { bytes: long.len() }));
    let trailing = [&whole[..], &[0]].concat();
    assert_eq!(decode_entry(&trailing), Err(CodecError::NotCanonical));
    // The log entry contains the unknown command 900, as if a newer version of Tern had written it.
    let (mut unknown, at) = (whole.clone(), whole.len() - 11);
    assert_eq!(unknown[at], 21, "the number of DeleteDevice");
    unknown.splice(at..=at, [0x19, 0x03, 0x84]);
    assert!(matches!(decode_entry(&unknown), Err(CodecError::Unknown(_))));
    // The log entry ends with an extra field, as if a newer version of Tern had written it. A
    // lenient decoder would skip the unknown field.
    let mut more = whole.clone();
    assert_eq!(more[1], 0x83, "an array of three fields");
    more[1] = 0x84;
    more.push(0x01);
    assert_eq!(decode_entry(&more), Err(CodecError::NotCanonical));
}

#[test]
fn lengths_that_are_only_declared_are_not_believed() {
    let table: [&[u8]; 8] = [
        &[1, 0x9b, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
        &[1, 0x83, 0x00, 0x00, 0x9b, 0x00, 0x00, 0x00, 0xff, 0xff, 0xff, 0xff, 0xff],
        &[1, 0x83, 0x00, 0x00, 0x81, 0x82, 0x5b, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
        &[1, 0x83, 0x00, 0x00, 0x9f],
        &[1, 0x83, 0x1b],
        &[1, 0xf6],
        &[1, 0x83, 0x00, 0x00, 0x81, 0x82, 0x50],
        &[1],
    ];
    for bytes in table {
        assert!(decode_entry(bytes).is_err(), "{}", hex::encode(bytes));
    }
    let nested = [&[1_u8][..], &[0x81; 100_000]].concat();
    assert!(decode_entry(&nested).is_err());
    // The input has an unknown field with 100,000 nested arrays. A decoder that tried to skip
    // unknown fields would have to walk through all 100,000 nesting levels. Tern's decoder must
    // reject the unknown field rather than skip it.
    let skipped = [&[1, 0x84, 0, 0, 0x80][..], &[0x81; 100_000]].concat();
    assert!(decode_entry(&skipped).is_err());
}

#[test]
fn a_cut_entry_is_an_error_at_every_length() {
    for command in samples() {
        let whole = encode_entry(&entry(command)).unwrap();
        for length in 0..whole.len() {
            assert!(decode_entry(&whole[..length]).is_err());
        }
    }
}

proptest! {
    #[test]
    fn damaged_bytes_never_panic_and_never_pass_for_others(
        which in 0..samples().len(),
        at in any::<prop::sample::Index>(),
        to in any::<u8>(),
    ) {
        let original = entry(samples().swap_remove(which));
        let mut bytes = encode_entry(&original).unwrap();
        let at = at.index(bytes.len());
        bytes[at] = to;
        if let Ok(read) = decode_entry(&bytes) {
            prop_assert_eq!(encode_entry(&read).unwrap(), bytes);
        }
    }

    #[test]
    fn noise_never_panics(noise in prop::collection::vec(any::<u8>(), 0..300)) {
        let bytes = [&[1], &noise[..]].concat();
        if let Ok(read) = decode_entry(&bytes) {
            prop_assert_eq!(encode_entry(&read).unwrap(), bytes);
        }
        let _ = decode_event_record(&noise);
    }
}
