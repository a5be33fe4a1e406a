//! Applies the steps of the QoS 2 exchanges of persistent MQTT sessions. Source: MQTT 5.0 §4.3.3.

use std::sync::Arc;

use mac::RequestId;
use mqtt::TopicName;

use crate::apply::{Applied, ApplyResult};
use crate::{Qos2Ack, Qos2Publish, Refusal, Reply, State};

impl State {
    /// Publishes a message and records its packet id in one step. Every node delivers the message
    /// when it applies this step, so no crash can separate the two.
    pub(crate) fn publish_qos2(
        &mut self,
        request: RequestId,
        Qos2Publish { message, packet_id, downlink }: &Qos2Publish,
        applied: &mut Applied,
    ) -> ApplyResult {
        let owned = |fence| self.owned_session(&message.publisher, fence).ok();
        if message.fence.and_then(owned).ok_or(Refusal::Fenced)?.qos2.awaits_rel(*packet_id) {
            return Ok(Reply::Done);
        }
        if let Some((dev_eui, item)) = downlink {
            // The message must not be refused after its downlink is queued.
            TopicName::parse(&message.topic).map_err(|why| Refusal::Invalid(why.to_string()))?;
            if message.retain {
                self.check_retained(message)?;
            }
            self.enqueue_for_application(*dev_eui, item, applied)?;
        }
        self.publish_message(request, message, applied)?;
        if !message.retain {
            applied.retained.push((request, Arc::new(message.clone())));
        }
        self.change_client(&message.publisher, |session| session.qos2.publish(*packet_id));
        Ok(Reply::Done)
    }

    pub(crate) fn ack_qos2(
        &mut self,
        client_id: &str,
        fence: u64,
        acks: &[Qos2Ack],
        applied: &mut Applied,
    ) -> ApplyResult {
        let received = |ack: &Qos2Ack| match ack {
            Qos2Ack::Pubrec(_, place) => *place,
            Qos2Ack::Pubrel(_) | Qos2Ack::Pubcomp(_) => None,
        };
        let taken: Vec<_> = acks.iter().filter_map(received).collect();
        self.ack_messages(client_id, fence, &taken, applied)?;
        self.change_client(client_id, |session| {
            acks.iter().for_each(|ack| session.qos2.acknowledge(*ack));
        });
        Ok(Reply::Done)
    }
}
