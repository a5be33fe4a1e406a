//! Stores the will messages of connected MQTT clients, and publishes each will at most once.
//!
//! Up to three nodes might ask the cluster to publish one will message: the client's node, the node
//! that the client reconnects to, and the leader. The first request to be committed publishes the
//! will message and then removes it from the replicated state. Later requests have no effect,
//! because the will message has already been deleted. Source: MQTT 5.0 §3.1.2.5, §3.1.3.2.2.

use std::sync::Arc;

use clock::Duration;
use mac::RequestId;

use crate::apply::{Applied, ApplyResult, Change, Dropped};
use crate::broker::holdings::{Count, Holder};
use crate::legacy::OldRule;
use crate::{
    Command, DeviceLog, Lifetime, LogCode, MqttAction, MqttLimit, MqttMessage, MqttWill, Proposal,
    Refusal, Reply, Stamp, State, WillDownlink, client_id_in,
};

impl State {
    /// Returns the will message that is stored under the given MQTT session name.
    pub fn will(&self, client_id: &str) -> Option<&MqttWill> {
        self.wills.get(client_id).map(AsRef::as_ref)
    }

    /// Returns all stored wills, ordered by session name.
    pub fn wills(&self) -> impl Iterator<Item = &MqttWill> {
        self.wills.values().map(AsRef::as_ref)
    }

    pub(crate) fn set_will(
        &mut self,
        request: RequestId,
        will: &MqttWill,
        resumes: bool,
        applied: &mut Applied,
    ) -> ApplyResult {
        let client_id = &will.message.publisher;
        if let Some(old) = self.will(client_id) {
            if old.stamp >= will.stamp {
                return Err(Refusal::Fenced);
            }
            self.end_will(
                request,
                (client_id, old.stamp),
                old.is_due_at_reconnect(resumes),
                applied,
            )?;
        }
        // If there is no room for it, the will message is not replicated. Only the client's node
        // then stores it.
        let holder = Holder::account(&will.account);
        let (wills, weight) = (self.wills.len() as u64, will.message.weight());
        if self.has_room(MqttLimit::Wills, &holder, wills, 1)
            && self.has_room(MqttLimit::WillBytes, &holder, self.index.will_bytes, weight)
        {
            self.index.will_bytes += weight;
            self.index.holdings.count_will(Count::In, will);
            self.wills.insert(client_id.clone(), Arc::new(will.clone()));
            applied.changes.push(Change::Will(client_id.clone()));
        } else {
            applied.dropped.push(Dropped::Will { client_id: client_id.clone() });
        }
        Ok(Reply::Done)
    }

    pub(crate) fn end_will(
        &mut self,
        request: RequestId,
        (client_id, stamp): (&str, Stamp),
        publish: bool,
        applied: &mut Applied,
    ) -> ApplyResult {
        let Some(will) = self.wills.get(client_id).filter(|one| one.stamp == stamp).cloned() else {
            return Ok(Reply::Done);
        };
        self.wills.remove(client_id);
        self.index.will_bytes -= will.message.weight();
        self.index.holdings.count_will(Count::Out, &will);
        applied.changes.push(Change::Will(client_id.to_owned()));
        let allowed = self.mqtt_account(&will.account).is_some_and(|account| {
            let client_id = client_id_in(client_id, &will.account);
            self.mqtt_allows(account, client_id, MqttAction::Publish, &will.message.topic)
        });
        if !publish || !allowed {
            return Ok(Reply::Done);
        }
        if let Some(downlink) = will.downlink.clone()
            && let Err(refusal) = self.enqueue_will(request, *downlink, applied)
        {
            self.write_log(refusal, applied).ok();
            return Ok(Reply::Done);
        }
        let after = |secs: u32| self.time().saturating_add(Duration::from_secs(secs.into()));
        // Subscribers receive the will even if the limits on retained messages prevent it from
        // being retained.
        let retain = will.message.retain && self.check_retained(&will.message).is_ok();
        if will.message.retain && !retain {
            applied.dropped.push(Dropped::NotRetained { topic: will.message.topic.clone() });
        }
        let expires_at = will.expiry_s.map(after);
        let lifetime = will
            .expiry_s
            .filter(|_| !self.is_under(OldRule::NoWillLifetimes))
            .map(Lifetime::from_secs);
        let message = MqttMessage { expires_at, lifetime, retain, ..will.message.clone() };
        if self.publish_message(request, &message, applied).is_ok() && !retain {
            applied.retained.push((request, Arc::new(message)));
        }
        Ok(Reply::Done)
    }

    /// Queues the downlink of a will as its client would have.
    fn enqueue_will(
        &mut self,
        request: RequestId,
        downlink: WillDownlink,
        applied: &mut Applied,
    ) -> Result<(), DeviceLog> {
        let WillDownlink { application, dev_eui, item, caller } = downlink;
        // The client's rights do not follow a device into another application.
        if self.device(dev_eui).is_none_or(|device| device.application_id != application) {
            let item_id = item.ok().map(|item| item.id);
            return Err(DeviceLog::of_unknown_device(application, dev_eui, item_id));
        }
        let item = item?;
        let item_id = Some(item.id);
        let command = Command::Enqueue { dev_eui, item };
        let proposal = Proposal { request, command, caller: Some(Box::new(caller)) };
        self.decide(&proposal, applied).map(drop).map_err(|refusal| {
            let reason = format!("the downlink of a will is refused: {refusal}");
            DeviceLog::of_refusal(dev_eui, item_id, LogCode::Unknown, &reason)
        })
    }
}
