//! Compares the packages with the test vectors of chirpstack/chirpstack, `lrwn/src/applayer`. The
//! encrypted McKey and the MIC were calculated with OpenSSL.

use super::PackageVersion::{V1, V2};
use super::fragmentation::{Answer, Session, SetupError, Status};
use super::multicast_setup::{self as multicast, SessionError, SessionReq};
use super::*;
use crate::{DevAddr, Key};

const MC_ADDR: DevAddr = DevAddr::from_u32(0x0102_0304);

fn key(first: u8) -> Key {
    Key::from_bytes([first, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16])
}

fn session(version: PackageVersion, block: &[u8]) -> Session<'_> {
    Session {
        version,
        index: 2,
        fragment_size: 10,
        block_ack_delay: 5,
        descriptor: [1, 2, 3, 4],
        block,
    }
}

#[test]
fn multicast_keys_are_those_of_other_implementations() {
    for (key, wanted) in [
        (RootKey::GenAppKey(key(3)).mc_root_key(), "55344e82570eaec8bf03b99962d1f445"),
        (RootKey::AppKey(key(2)).mc_root_key(), "264fd859583fcc670241ac071cc9f5bb"),
        (multicast::derive_mc_app_s_key(&key(1), MC_ADDR), "95cb4518ee375606735bbacbdce837fa"),
        (multicast::derive_mc_nwk_s_key(&key(1), MC_ADDR), "c3f6b388bad6c000b23291ad52c11c7b"),
    ] {
        assert_eq!(hex::encode(key.expose()), wanted);
    }
    let encrypted = multicast::encrypt_mc_key(&RootKey::GenAppKey(key(3)), &key(1));
    let request = hex::encode(multicast::group_setup_req(MC_ADDR, &encrypted, 7));
    assert_eq!(request, "02000403020115b6c1f8c91e71210588ef85ed1e638307000000ffffffff");
}

#[test]
fn each_version_has_its_own_parity() {
    let block: Vec<u8> = (0..100).collect();
    for (version, number, wanted) in [
        (V1, 10, "080a805a5b5c5d5e5f60616263"),
        (V1, 11, "080b80262622222e2e22222626"),
        (V1, 20, "08148022232425262718190a0b"),
        (V2, 11, "080b80686952535c5d76777071"),
        (V2, 20, "08148000013a3b44457e7f6869"),
    ] {
        assert_eq!(hex::encode(session(version, &block).data_fragment(number)), wanted);
    }
    assert_eq!(fec::fragment(V1, &[1, 2, 3, 4], 3, 2), [4, 0, 0]);
}

#[test]
fn version_2_signs_the_block_without_its_padding() {
    let block: Vec<u8> = (0..25).collect();
    let mic = session(V2, &block).mic(&RootKey::GenAppKey(key(3)), 0x0102);
    let request = |version| hex::encode(session(version, &block).setup_req(0x0102, mic));
    assert_eq!(request(V1), "022103000a050501020304");
    assert_eq!(request(V2), "022103000a050501020304020190a89b3b");
}

#[test]
fn fragmentation_answers_are_read_by_version_and_index() {
    let parse = |version, bytes: &[u8]| session(version, &[]).parse(bytes);
    let status = Status { received: 0x0123, missing: 9, memory_error: true, mic_error: false };
    assert_eq!(parse(V1, &[1, 0x23, 0x81, 9, 1]), Ok(vec![Answer::Status(status)]));
    assert_eq!(parse(V2, &[1, 1, 0x23, 0x81, 9]), Ok(vec![Answer::Status(status)]));
    assert_eq!(parse(V2, &[1, 4]), Ok(vec![Answer::Status(Status::default())]));
    assert_eq!(parse(V2, &[2, 0x40, 2, 0x90]), Ok(vec![Answer::Setup(Some(SetupError::Replay))]));
    assert_eq!(parse(V2, &[1, 0, 1]), Err(CommandError::Truncated));
    assert_eq!(parse(V1, &[4, 0]), Err(CommandError::Unknown(4)));
}

#[test]
fn only_an_accepted_session_has_a_time_to_start() {
    let request = SessionReq {
        session_time: 0x0100,
        timeout: 9,
        periodicity: Some(3),
        frequency_hz: 868_100_000,
        dr: 5,
    };
    assert_eq!(hex::encode(request.encode()), "0500000100003928768405");
    let answers = [Err(SessionError::Frequency), Ok(0x03_0201)].map(multicast::Answer::Session);
    assert_eq!(multicast::parse(&[4, 0x08, 5, 0, 1, 2, 3]), Ok(answers.into()));
}

#[test]
fn a_clock_that_is_ahead_gets_a_negative_correction() {
    let requests = clock_sync::parse(&[1, 100, 0, 0, 0, 0x15]).unwrap();
    assert_eq!(requests[0].answer(98), [1, 0xFE, 0xFF, 0xFF, 0xFF, 5]);
}
