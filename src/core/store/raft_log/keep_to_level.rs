//! Removes from a command the fields that the cluster's feature level does not know.

use mac::Reception;

use crate::{Command, Event, Feature};

impl Command {
    /// Clears the fields that members running an older version of Tern do not understand. A member
    /// that runs an older version would shut down if it found an unknown field in a log entry.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other commands have no later fields")]
    pub fn keep_to_level(&mut self, level: u32) {
        let lacks = |feature: Feature| !feature.is_in(level);
        let strip = |receptions: &mut [Reception]| {
            if lacks(Feature::ExtendedMetadata) {
                receptions.iter_mut().for_each(|reception| reception.missing = None);
            }
            if lacks(Feature::GatewayReports) {
                receptions.iter_mut().for_each(|reception| reception.extras = None);
            }
        };
        match self {
            Self::AcceptUplink(uplink) => {
                // Only a buffered copy has this field, at any level.
                uplink.dev_addr = None;
                uplink.late &= !lacks(Feature::LateUplinks);
                uplink.repeats.take_if(|_| lacks(Feature::ChannelPlans));
                uplink.decoded.take_if(|_| lacks(Feature::Codecs));
                uplink.awaits_codec &= !lacks(Feature::HeldEvents);
                uplink.acked_item.take_if(|_| lacks(Feature::LocalDownlinks));
                uplink.f_cnt_reset &= !lacks(Feature::FCntResetDetection);
                strip(&mut uplink.receptions);
            }
            Self::AcceptJoin(join) => strip(&mut join.receptions),
            Self::RecordTxAck(record) if lacks(Feature::ItemOutcomes) => record.requeue_for = None,
            Self::PublishMessage(message) if lacks(Feature::ClockSteps) => message.lifetime = None,
            Self::PublishQos2(one) if lacks(Feature::ClockSteps) => one.message.lifetime = None,
            Self::SetWill { will, .. } if lacks(Feature::WillKeepAlive) => will.keep_alive_s = None,
            Self::CloseClientSession { expiry_s, .. } if lacks(Feature::SessionLimits) => {
                *expiry_s = None;
            }
            Self::PutDeviceProfile(put) if lacks(Feature::ExtendedMetadata) => {
                put.value.unused = None;
            }
            Self::MergeDevices(devices) if lacks(Feature::MacDialogue) => {
                for device in devices {
                    for session in device.session.iter_mut().chain(&mut device.pending_session) {
                        session.dialogue = None;
                        session.gaps.iter_mut().flatten().for_each(|gap| gap.at_s = None);
                        session.pending.iter_mut().for_each(|request| request.f_cnt_down = None);
                    }
                }
            }
            Self::MergeEvents { events, .. } => {
                for record in events {
                    if let Event::Up(up) = &mut record.event {
                        strip(&mut up.receptions);
                    }
                }
            }
            _ => {}
        }
    }
}
