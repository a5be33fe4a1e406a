//! Tests the replicated QoS 2 exchanges of persistent MQTT sessions.

use super::clients::{message, open, opened, with_accounts};
use super::*;
use crate::{MqttMessage, Qos2Ack, Qos2Publish};

pub(super) fn publish(fence: u64, packet_id: u16, downlink: Option<QueueItem>) -> Command {
    let message = MqttMessage { fence: Some(fence), ..message("a", b"x", 2, false) };
    let downlink = downlink.map(|item| (DEVICE, item));
    Command::PublishQos2(Box::new(Qos2Publish { message, packet_id, downlink }))
}

pub(super) fn acks(fence: u64, acks: &[Qos2Ack]) -> Command {
    Command::AckQos2 { client_id: "publisher".into(), fence, acks: acks.to_vec() }
}

#[test]
fn a_message_and_its_downlink_count_once_until_the_packet_id_is_released() {
    let mut log = with_accounts();
    let (_, old) = opened(&mut log, open("publisher", "all", false, 60, 1));
    let send = |log: &mut Log, fence, number| {
        let applied = log.done(publish(fence, u16::MAX, Some(item(number, false, 1))));
        (applied.retained.len(), log.device().queue.len())
    };
    assert_eq!(send(&mut log, old, 1), (1, 1));
    log.state = snapshots::restore(&log.state);
    let (_, new) = opened(&mut log, open("publisher", "all", false, 60, 2));
    assert_eq!(send(&mut log, new, 2), (0, 1));
    assert_eq!(log.refused(acks(old, &[Qos2Ack::Pubrel(u16::MAX)])), Refusal::Fenced);
    log.done(acks(new, &[Qos2Ack::Pubrel(u16::MAX)]));
    assert_eq!(log.refused(publish(old, u16::MAX, None)), Refusal::Fenced);
    // A message whose downlink is refused leaves its packet id free.
    log.refused(publish(new, u16::MAX, Some(item(1, false, 1))));
    assert_eq!(send(&mut log, new, 3), (1, 2));
}
