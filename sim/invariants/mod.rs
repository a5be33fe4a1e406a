//! The checkers that verify the invariants during a simulation. An invariant is a guarantee that
//! the server must uphold in every simulation.
//!
//! Each file contains the checker of one invariant. All checkers are active in every simulation,
//! and none of them influences the simulation. Each checker has unit tests, which feed it both
//! valid and invalid sequences of simulation events. The page docs/internals/invariants.md lists
//! all invariants.

mod buffered;
mod cases;
mod copies;
mod early_copies;
mod f_cnt_ranges;
#[cfg(test)]
pub(crate) mod fixtures;
mod gateway_queues;
mod links;
mod local_items;
mod local_joins;
#[cfg(test)]
mod manual;
mod membership;
mod old_uplinks;
mod periods;
mod s10_one_log;
mod s12_permitted;
mod s13_no_unauthenticated_write;
mod s14_secrets;
mod s15_stranger;
mod s16_autoclean;
mod s17_autoheal;
mod s18_last_one_wins;
mod s19_mqtt;
mod s1_keystream;
mod s20_channel_plan;
mod s21_bounded;
mod s24_one_change;
mod s25_batches;
mod s26_logout;
mod s27_gathered;
mod s28_feature_level;
mod s2_f_cnt_once;
mod s30_ledger;
mod s31_alerts_once;
mod s32_delivery;
mod s33_lorawan_1_1;
mod s34_ping_slots;
mod s35_multicast;
mod s36_firmware;
mod s37_readings_arrive;
mod s38_audit;
mod s39_codes;
mod s40_join_server;
mod s41_roaming;
mod s42_relay;
mod s4_dev_nonce;
mod s5_join_nonce;
mod s6_accept_once;
mod s7_no_loss_after_ack;
mod s8_downlink_queue;
mod tampering;
mod v10_booked_airtime;
mod v11_local_delivery;
pub(crate) mod v3_replicas;
mod v4_buffered_uplinks;
mod v6_members;
mod v8_not_stranded;
mod v9_dialogue_ends;

use std::fmt;
use std::time::Duration;

pub use cases::{Cases, Exemption, Rule};
pub(crate) use local_joins::LocalJoins;
pub(crate) use membership::MembershipView;
pub use s1_keystream::Keystream;
pub use s2_f_cnt_once::FCntOnce;
pub use s4_dev_nonce::DevNonceOnce;
pub use s5_join_nonce::JoinNonceOnce;
pub use s6_accept_once::AcceptOnce;
pub use s7_no_loss_after_ack::NoLossAfterAck;
pub use s8_downlink_queue::DownlinkQueue;
pub use s10_one_log::OneLog;
pub use s12_permitted::Permitted;
pub use s13_no_unauthenticated_write::NoUnauthenticatedWrite;
pub use s14_secrets::Secrets;
pub use s15_stranger::UnauthenticatedPeer;
pub use s16_autoclean::Autoclean;
pub use s17_autoheal::Autoheal;
pub use s18_last_one_wins::LastOneWins;
pub use s19_mqtt::Mqtt;
pub use s20_channel_plan::ChannelPlan;
pub use s21_bounded::Bounded;
pub use s24_one_change::OneChange;
pub use s25_batches::Batches;
pub use s26_logout::Logouts;
pub use s27_gathered::GatheredAnswers;
pub use s28_feature_level::FeatureLevel;
pub use s30_ledger::Ledger;
pub use s31_alerts_once::AlertsOnce;
pub use s32_delivery::Delivery;
pub use s33_lorawan_1_1::LoRaWan1_1;
pub use s34_ping_slots::PingSlots;
pub use s35_multicast::Multicast;
pub use s36_firmware::Firmware;
pub use s37_readings_arrive::ReadingsArrive;
pub use s38_audit::AuditRecords;
pub use s39_codes::Codes;
pub use s40_join_server::JoinServerCalls;
pub use s41_roaming::Roaming;
pub use s42_relay::TrustedList;
pub(crate) use tampering::Tampering;
pub use v3_replicas::Replicas;
pub use v4_buffered_uplinks::BufferedUplinksCommit;
pub use v6_members::Members;
pub use v8_not_stranded::NotStranded;
pub use v9_dialogue_ends::DialogueEnds;
pub use v10_booked_airtime::BookedAirtime;
pub use v11_local_delivery::LocalDelivery;

use crate::oracle::Observation;

/// A violation of an invariant during a simulation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the violated invariant, for example "S1", as in docs/internals/invariants.md.
    pub invariant: &'static str,
    /// Simulated time at which the checker found the violation.
    pub at: Duration,
    /// A description of the violation, including the observations that contradict each other.
    pub text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} violated at {:.6}s: {}", self.invariant, self.at.as_secs_f64(), self.text)
    }
}

/// The checker of one invariant. Each checker observes one entire simulation run.
pub trait Invariant {
    /// Returns the name of the invariant, for example "S1", as in docs/internals/invariants.md.
    fn name(&self) -> &'static str;

    /// Returns how many cases the checker has judged and excused so far.
    fn cases(&self) -> &Cases;

    /// Examines the next simulation event, and returns any invariant violations that the event
    /// reveals.
    fn observe(&mut self, seen: &Observation) -> Vec<Violation>;

    /// Returns a summary to report when the simulation ends, for example the number of frames that
    /// the checker examined.
    fn closing(&self) -> Option<String> {
        None
    }

    /// Returns a description of the event that this checker is still waiting for, such as the
    /// delivery of a message. The simulation cannot end until that event happens. Returns `None` if
    /// the checker is not waiting for anything. Near the end of a run, the simulator repairs all
    /// faults on a chosen set of hosts. It then calls this method to decide whether the run can
    /// end.
    ///
    /// * `core`: the hosts that are expected to recover, because the simulator has repaired their
    ///   faults. Each string is the name of a simulated node, gateway or client. The simulation
    ///   does not end until these hosts have recovered.
    fn waiting(&self, core: &[String]) -> Option<String> {
        let _ = core;
        None
    }
}

/// What still holds after a majority of the disks has lost data: no key stream, nonce or counter of
/// a group serves twice, no secret leaks, and no node ends without a reason.
pub const AFTER_DISASTER: [&str; 6] = ["S1", "S4", "S5", "S14", "S22", "S35"];

/// Creates all invariant checkers that examine simulation events.
pub fn all() -> Vec<Box<dyn Invariant + Send>> {
    vec![
        Box::new(Keystream::default()),
        Box::new(FCntOnce::default()),
        Box::new(DevNonceOnce::default()),
        Box::new(JoinNonceOnce::default()),
        Box::new(AcceptOnce::default()),
        Box::new(NoLossAfterAck::default()),
        Box::new(DownlinkQueue::default()),
        Box::new(OneLog::default()),
        Box::new(Permitted::default()),
        Box::new(NoUnauthenticatedWrite::default()),
        Box::new(UnauthenticatedPeer::default()),
        Box::new(Autoclean::default()),
        Box::new(Autoheal::default()),
        Box::new(Members::default()),
        Box::new(ChannelPlan::default()),
        Box::new(BufferedUplinksCommit::default()),
        Box::new(Mqtt::default()),
        Box::new(OneChange::default()),
        Box::new(Batches::default()),
        Box::new(Logouts::default()),
        Box::new(GatheredAnswers::default()),
        Box::new(FeatureLevel::default()),
        Box::new(LastOneWins::default()),
        Box::new(Ledger::default()),
        Box::new(Replicas::default()),
        Box::new(AlertsOnce::default()),
        Box::new(Delivery::default()),
        Box::new(LoRaWan1_1::default()),
        Box::new(PingSlots::default()),
        Box::new(Multicast::default()),
        Box::new(Firmware::default()),
        Box::new(ReadingsArrive::default()),
        Box::new(AuditRecords::default()),
        Box::new(Codes::default()),
        Box::new(JoinServerCalls::default()),
        Box::new(Roaming::default()),
        Box::new(TrustedList::default()),
        Box::new(NotStranded::default()),
        Box::new(DialogueEnds::default()),
        Box::new(BookedAirtime::default()),
        Box::new(LocalDelivery::default()),
    ]
}

/// Creates a violation of the given invariant, timestamped with the time of the given simulation
/// event.
fn violation(invariant: &'static str, seen: &Observation, text: String) -> Violation {
    Violation { invariant, at: seen.at, text }
}
