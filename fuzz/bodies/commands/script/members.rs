//! Decodes fuzzer input into cluster membership commands.

use mac::NodeId;
use store::limits::FEATURE_LEVEL;
use store::{Command, MemberStatus, NodeIdentity};

use super::super::model::Model;
use super::super::names::{node, text};
use super::{Script, bit, two};

/// The number of distinct node identities (key and name) that the fuzzer can use.
const IDENTITIES: u8 = 12;
const STATUSES: [MemberStatus; 7] = [
    MemberStatus::Joining,
    MemberStatus::Up,
    MemberStatus::Healing,
    MemberStatus::Leaving,
    MemberStatus::Down,
    MemberStatus::Cleaned,
    MemberStatus::Revoked,
];

fn identity(key: u8, name: u8) -> NodeIdentity {
    NodeIdentity { key: [key; 32], name: text("node", name), address: text("host", name) }
}

impl Script<'_> {
    /// Decodes the input bytes `[node, flags]` into a `Boot` command, which records that a node has
    /// booted. The command usually increments the node's boot counter. To simulate a stale `Boot`
    /// command, `flags` can instead leave the boot counter unchanged or decrement it. The `flags`
    /// byte can also make the node look like an older binary, with a lower feature level. One bit
    /// of `flags` decides whether the `Boot` command includes the node's name and address.
    pub(super) fn boot(&mut self, model: &Model) -> Command {
        let (node, flags) = (node(self.pick(4)), self.byte());
        let known = model.members.get(&node).map_or(0, |member| member.boot);
        let boot = match flags % 8 {
            0..6 => known + 1,
            6 => known,
            _ => known.saturating_sub(1),
        };
        let identity = bit(flags, 4).then(|| identity(flags % IDENTITIES, two(flags, 3)));
        Command::Boot {
            node,
            boot,
            feature_level: FEATURE_LEVEL - u32::from(flags >= 224),
            identity,
        }
    }

    /// Decodes two input bytes into a command that adds a node to the cluster. The first byte
    /// (`key`) picks the new node's identity key, and the second byte holds the `flags`. If bit 7
    /// of `flags` is set, the new node pretends to run an older version of Tern (the previous
    /// feature level). If bit 0 of `flags` is set, the new node uses another node's name. The
    /// `flags` byte can also make the new node replace an existing cluster member. Bits 4-5 of
    /// `flags` choose which member to replace. The replaced member is either the one with the
    /// highest ID, the one with the lowest ID, or one selected by `key`.
    pub(super) fn admit(&mut self, model: &Model) -> Command {
        let (key, flags) = (self.pick(IDENTITIES), self.byte());
        let name = if bit(flags, 0) { (key + 1) % IDENTITIES } else { key };
        let replaces = match two(flags, 4) {
            0 => None,
            1 => model.members.keys().next_back().copied(),
            2 => model.members.keys().next().copied(),
            _ => Some(self.member(model, key)),
        };
        let feature_level = FEATURE_LEVEL - u32::from(bit(flags, 7));
        Command::AdmitMember { identity: identity(key, name), feature_level, replaces }
    }

    /// Decodes the input bytes `[member, status]` into a command that sets a cluster member's
    /// status.
    pub(super) fn status(&mut self, model: &Model) -> Command {
        let number = self.byte();
        let node = self.member(model, number);
        Command::SetMemberStatus { node, status: STATUSES[usize::from(self.pick(7))] }
    }

    /// Returns the ID of the cluster member at index `number` in the member list. If `number` is
    /// past the end of the member list, returns a node ID that belongs to no member.
    fn member(&self, model: &Model, number: u8) -> NodeId {
        model.members.keys().nth(number.into()).copied().unwrap_or_else(|| node(100))
    }
}
