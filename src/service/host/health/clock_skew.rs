//! Monitors the wall clocks of the cluster members while the node runs.
//!
//! [`cluster::clock_skew`] determines which clocks are wrong. This module logs a message when a
//! member's clock goes wrong, and another when the clock is correct again. The cluster status
//! report also lists every member whose clock is wrong. The cluster has a shared wall-clock time,
//! which is part of the replicated state and is taken from the leader's clock. If a wrong clock has
//! pushed the cluster's replicated time too far ahead, the leader sets the time back.

use std::sync::Arc;

use clock::{Duration, Now, WallTime};
use cluster::clock_skew::{ClockComparison, SetBackTimer, SkewWarnings, is_clock_right, seconds};
use reports::MemberInfo;
use store::{Command, Reply, RequestId};

use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::env::world::World;
use crate::peer::Peers;
use crate::peer::rpc::MemberContext;

/// How often this node compares the members' wall clocks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Every warning about a wrong clock ends with this text, which tells the operator to enable NTP.
const REMEDY: &str = "from the network (`timedatectl set-ntp true`)";

/// Compares the members' wall clocks periodically until the node stops.
pub(crate) async fn watch(world: Arc<dyn World>, peers: Peers, context: Arc<MemberContext>) {
    let me = context.identity.raft_id;
    let (mut reported, mut set_back) = (SkewWarnings::default(), SetBackTimer::default());
    loop {
        Runtime::sleep(CHECK_INTERVAL).await;
        let (now, clocks) = (world.now(), peers.clocks());
        let compared = ClockComparison::new(me, &clocks);
        for (id, is_wrong) in reported.update(&compared) {
            if is_wrong {
                tracing::warn!("{}", skew_warning(&peers, me, &compared, id));
            } else {
                tracing::info!("the clock of {} is right again", name_of(&peers, me, id));
            }
        }
        let differ = !reported.is_empty();
        let own_error = compared.wrong().find(|(id, _)| *id == me).map(|(_, ahead)| ahead);
        let right_time = own_error.map(|ahead| {
            let wall = WallTime::from_unix_micros(now.wall.unix_micros().saturating_sub(ahead));
            Now { wall, ..now }
        });
        // After a power cut, the first machine that learns the time is alone with it.
        let right_time = right_time.filter(|right| right.wall >= mac::CLOCK_SET_AFTER);
        let looked = context.with_node(move |node, _| {
            node.set_clocks_differ(differ);
            // Across a partition, the last verdict of a majority stands.
            if compared.is_right {
                node.correct_clock(right_time);
            }
            node.state().now()
        });
        let Some(state_time) = looked.await else { return };
        let others: Vec<_> = clocks.into_values().collect();
        let now = world.now();
        let is_due = set_back.is_due(now, state_time, is_clock_right(0, &others));
        let status = context.consensus.status();
        if is_due && status.leader == Some(status.id) {
            set_time_back(&*world, &context, state_time, now.wall).await;
        }
    }
}

async fn set_time_back(world: &dyn World, context: &MemberContext, from: WallTime, to: WallTime) {
    let mut request = [0; 16];
    request.copy_from_slice(&world.seed()[..16]);
    let reply = context.commit(RequestId(request), Command::SetTimeBack(to)).await;
    if reply == Some(Reply::Done) {
        tracing::warn!(%from, %to, "a wrong clock had set the cluster's time ahead: set back");
    }
}

/// Sets the clock offset of each member in `members`, relative to this node's clock.
///
/// * Returns advice for the operator about each wrong clock.
pub(crate) fn advice(peers: &Peers, me: u64, members: &mut [MemberInfo]) -> Vec<String> {
    let clocks = peers.clocks();
    for member in members {
        let ahead = clocks.get(&member.node_id).copied().flatten();
        member.clock_offset = ahead.or((member.node_id == me).then_some(0)).map(seconds);
    }
    let compared = ClockComparison::new(me, &clocks);
    compared.wrong().map(|(id, _)| skew_warning(peers, me, &compared, id)).collect()
}

fn name_of(peers: &Peers, me: u64, id: u64) -> String {
    if id == me {
        return peers.hello().name;
    }
    let found = peers.contacts().into_iter().find(|one| one.raft_id == id);
    found.map_or_else(|| id.to_string(), |one| one.name)
}

/// Returns a message that describes a member's wrong clock and tells the operator how to fix it.
fn skew_warning(peers: &Peers, me: u64, compared: &ClockComparison, id: u64) -> String {
    let ahead = compared.ahead.get(&id).copied().flatten().unwrap_or(0);
    let (name, reference) = (name_of(peers, me, id), name_of(peers, me, compared.reference));
    format_skew(&name, ahead, (!compared.is_right).then_some(reference.as_str()))
}

/// Formats a warning that a member's clock is ahead or behind.
///
/// * `ahead`: the offset of the member's clock from the reference clock, in microseconds. A
///   positive offset means that the member's clock is ahead.
/// * `suspect`: set if the reference clock is not trusted. The value is the name of the member
///   that provides the reference clock. A clock is trusted if it agrees with a majority of the
///   members. If two clocks differ and neither agrees with a majority, either of them might be
///   wrong. When it is unclear which of two members has the wrong time, the warning names both
///   members.
fn format_skew(name: &str, ahead: i64, suspect: Option<&str>) -> String {
    let (long, side) = (format_duration(ahead), if ahead < 0 { "behind" } else { "ahead of" });
    match suspect {
        None => format!(
            "the clock of {name} is {long} {side} those of most members: let its machine take the \
             time {REMEDY}"
        ),
        Some(other) => format!(
            "the clock of {name} is {long} {side} that of {other}: let both machines take the time \
             {REMEDY}"
        ),
    }
}

/// Formats a time difference in whole seconds, minutes, hours or days. The function picks the
/// largest unit that gives a value of at least 2. For example, 90 seconds is shown as "90 s", but
/// 120 seconds as "2 minutes".
fn format_duration(difference: i64) -> String {
    let seconds = Duration::from_micros(difference.unsigned_abs()).as_secs();
    let units = [(24 * 3_600, "days"), (3_600, "hours"), (60, "minutes")];
    let unit = units.into_iter().find(|(length, _)| seconds / length >= 2);
    unit.map_or_else(
        || format!("{seconds} s"),
        |(length, name)| format!("{} {name}", seconds / length),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_clock_is_described_for_people() {
        let said = format_skew("n3@h", 5 * 365 * 24 * 3_600 * 1_000_000, None);
        let wanted = "the clock of n3@h is 1825 days ahead of those of most members: let its \
                      machine take the time from the network (`timedatectl set-ntp true`)";
        assert_eq!(said, wanted);
        let said = format_skew("n2@h", -7_100_000, Some("n1@h"));
        assert!(said.starts_with("the clock of n2@h is 7 s behind that of n1@h: "), "{said}");
        assert_eq!(format_duration(-119_000_000), "119 s");
        assert_eq!(format_duration(120_000_000), "2 minutes");
        assert_eq!(format_duration(172_799_000_000), "47 hours");
    }
}
