//! The messages in the body of a gRPC call: a flag, a length and the bytes.
//!
//! Source: `doc/PROTOCOL-HTTP2.md` of grpc/grpc.

use std::io::Read as _;

use flate2::read::GzDecoder;

/// Why a body cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The flag is set, and the message is no gzip.
    #[error("of compressed messages, only gzip is supported")]
    Compressed,
    /// The length is beyond this limit.
    #[error("a message has at most {0} bytes")]
    TooLarge(usize),
}

/// Returns a message with its prefix.
pub fn frame(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
    [&[0][..], &length.to_be_bytes(), message].concat()
}

/// Takes the first message out of `buffer`, if it is whole.
pub fn take_message(buffer: &mut Vec<u8>, bytes_max: usize) -> Result<Option<Vec<u8>>, FrameError> {
    let Some((&[flag, a, b, c, d], rest)) = buffer.split_first_chunk() else { return Ok(None) };
    let length = usize::try_from(u32::from_be_bytes([a, b, c, d])).unwrap_or(usize::MAX);
    if length > bytes_max {
        return Err(FrameError::TooLarge(bytes_max));
    }
    let Some(bytes) = rest.get(..length) else { return Ok(None) };
    let message = if flag == 0 { bytes.to_vec() } else { unzipped(bytes, bytes_max)? };
    buffer.drain(..5 + length);
    Ok(Some(message))
}

fn unzipped(bytes: &[u8], bytes_max: usize) -> Result<Vec<u8>, FrameError> {
    let (mut limited, mut message) = (GzDecoder::new(bytes).take(bytes_max as u64 + 1), Vec::new());
    limited.read_to_end(&mut message).map_err(|_| FrameError::Compressed)?;
    if message.len() > bytes_max { Err(FrameError::TooLarge(bytes_max)) } else { Ok(message) }
}
