//! Turns a command of the pinned script into what a release proposed at its feature level.

use crate::Command;
use crate::legacy::{LEVEL_RESTORED, LEVEL_V0_2, LEVEL_V0_3};

/// Returns `None` if the level lacks the command. Otherwise clears the fields that it lacks.
#[expect(clippy::wildcard_enum_match_arm, reason = "the script has no other later commands")]
pub(super) fn as_proposed_at(level: u32, mut command: Command) -> Option<Command> {
    match &mut command {
        Command::SkipFCnts(_) if level < LEVEL_RESTORED => return None,
        Command::Settled { .. } | Command::SetWill { .. } | Command::EndWill { .. }
            if level < LEVEL_V0_2 =>
        {
            return None;
        }
        Command::AcceptUplink(uplink) => {
            uplink.f_cnt_reset &= level >= LEVEL_RESTORED;
            uplink.late &= level >= LEVEL_V0_2;
        }
        Command::SetWill { will, .. } if level < LEVEL_V0_3 => will.keep_alive_s = None,
        _ => {}
    }
    Some(command)
}
