//! The layout of [`lorawan::Uplink::context`] for Semtech's UDP protocol.
//!
//! The context begins with the uplink's source address as text, which is empty unless several
//! packet forwarders share an EUI. If the `rxpk` has `brd`, a zero byte and that number follow. A
//! gateway with several concentrator boards needs `brd` back, because each board has a `tmst`
//! counter of its own. Source: chirpstack/chirpstack-gateway-bridge,
//! `internal/backend/semtechudp/packets/` (`push_data.go`, `pull_resp.go`).

use bytes::Bytes;

/// Builds a context from a source address and a board.
pub(crate) fn join(source: Bytes, board: Option<u32>) -> Bytes {
    match board {
        Some(board) => [&source[..], &[0], &board.to_be_bytes()].concat().into(),
        None => source,
    }
}

/// Returns the source address and the board of a context.
pub(crate) fn split(context: &[u8]) -> (&[u8], Option<u32>) {
    match context.split_last_chunk() {
        Some((source, &[0, a, b, c, d])) => (source, Some(u32::from_be_bytes([a, b, c, d]))),
        Some(_) | None => (context, None),
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv6Addr, SocketAddrV6};

    use super::*;

    #[test]
    fn both_parts_come_back_and_the_longest_context_fits() {
        let longest = SocketAddrV6::new(Ipv6Addr::from([0xFFFF_u16; 8]), u16::MAX, 0, u32::MAX);
        for source in [String::new(), longest.to_string()] {
            for board in [None, Some(0), Some(263), Some(u32::MAX)] {
                let context = join(source.clone().into(), board);
                assert!(context.len() <= lorawan::CONTEXT_LEN_MAX);
                assert_eq!(split(&context), (source.as_bytes(), board));
            }
        }
    }
}
