//! Settings that control how a node behaves as a cluster member.

use clock::Duration;
use cluster::autoclean;

use crate::reading;

/// Selects how a member recovers when it reconnects after a network partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HealMode {
    /// The reconnected member catches up on the Raft log, and proposes the uplinks that it buffered
    /// during the partition. No gateways or clients are disconnected.
    #[default]
    Merge,
    /// The reconnected member catches up on the Raft log. The member also proposes the uplinks that
    /// it buffered during the partition. The leader also tells the member to restart. If several
    /// members have reconnected, they restart one at a time.
    Reboot,
}

/// Settings that control how a node behaves as a cluster member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberSettings {
    /// Whether the node is a witness, which votes in Raft but serves no gateways, clients or
    /// devices.
    pub witness: bool,
    /// Controls how long a member can be unreachable before the leader stops expecting it to
    /// return. The leader then sets the member's status to `Cleaned`. An operator can override
    /// these rules for the whole cluster.
    pub autoclean: autoclean::Rules,
    /// After a network partition heals, the leader can optionally tell the members that were cut
    /// off to restart. This field is the delay before the leader requests the restart. The delay
    /// only applies with `HealMode::Reboot`. A value of `None` disables these automatic restarts.
    pub autoheal: Option<Duration>,
    /// Selects how a member recovers when it reconnects after a network partition.
    pub heal_mode: HealMode,
    /// Whether this node publishes uplinks to its MQTT clients before the cluster commits them. An
    /// uplink event that is published before the commit is marked `provisional`, because the
    /// cluster might still reject the uplink.
    pub provisional: bool,
}

impl Default for MemberSettings {
    fn default() -> Self {
        Self {
            witness: false,
            autoclean: autoclean::Rules::default(),
            autoheal: Some(Duration::ZERO),
            heal_mode: HealMode::Merge,
            provisional: false,
        }
    }
}

/// Parses the `cluster.autoclean` setting as a duration. The values `0` and `off` disable the
/// timeout, so the cluster waits indefinitely for an unreachable member.
///
/// * Errors: if `text` is not a valid value, returns a message that describes the valid values.
pub fn read_autoclean(text: &str) -> Result<Duration, String> {
    if matches!(text.trim().to_ascii_lowercase().as_str(), "0" | "off") {
        return Ok(Duration::ZERO);
    }
    let after = reading::duration(text)?;
    if (autoclean::AFTER_MIN..=autoclean::AFTER_MAX).contains(&after) || after == Duration::ZERO {
        return Ok(after);
    }
    Err(format!("`{text}` is not possible: from 1s to 366d, or 0 for never"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn autoclean_is_a_duration_within_its_limits_or_off() {
        for (text, seconds) in [("0", 0), ("off", 0), ("0s", 0), ("5m", 300), ("366d", 31_622_400)]
        {
            assert_eq!(read_autoclean(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
        for text in ["1ms", "367d", "5", "soon", ""] {
            assert!(read_autoclean(text).is_err(), "{text}");
        }
    }
}
