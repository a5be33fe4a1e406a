//! What the packages share: their versions, and payloads that are a row of commands.

use minicbor::{Decode, Encode};

/// The version of a package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PackageVersion {
    /// 1.0.0.
    V1,
    /// 2.0.0.
    V2,
}

/// Why a payload is not a row of a package's commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum CommandError {
    /// The package has no command with this CID.
    #[n(0)]
    #[error("command {0:#04x} is unknown")]
    Unknown(#[n(0)] u8),
    /// The payload ends within a command.
    #[n(1)]
    #[error("the last command is cut short")]
    Truncated,
}

/// The unread part of a payload.
pub(super) struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    pub(super) fn take<const N: usize>(&mut self) -> Result<[u8; N], CommandError> {
        let (taken, rest) = self.0.split_first_chunk().ok_or(CommandError::Truncated)?;
        self.0 = rest;
        Ok(*taken)
    }

    /// Passes over a command that the server does not act on.
    pub(super) fn skip<T>(&mut self, len: usize) -> Result<Option<T>, CommandError> {
        self.0 = self.0.get(len..).ok_or(CommandError::Truncated)?;
        Ok(None)
    }
}

/// Collects what `read` makes of each command, given its CID.
pub(super) fn read_all<T>(
    payload: &[u8],
    read: impl Fn(u8, &mut Reader<'_>) -> Result<Option<T>, CommandError>,
) -> Result<Vec<T>, CommandError> {
    let (mut reader, mut commands) = (Reader(payload), Vec::new());
    while let Ok([cid]) = reader.take() {
        // PackageVersionAns is the same in all packages.
        commands.extend(if cid == 0 { reader.skip(2) } else { read(cid, &mut reader) }?);
    }
    Ok(commands)
}

/// Returns the first of `flags` whose bit is set in `status`.
pub(super) fn first_flag<T: Copy>(status: u8, flags: &[(u8, T)]) -> Option<T> {
    flags.iter().find(|(bit, _)| status & bit != 0).map(|(_, flag)| *flag)
}
