//! Says what devices leave behind when they move to another application.

use std::collections::BTreeSet;

use integration::target::Target;
use lorawan::DevEui;
use store::Id;
use store::model::{Application, MqttScope};

use crate::context::RequestContext;

impl RequestContext {
    /// * `devices`: each with the application that it has now.
    pub(super) fn left_behind(&self, devices: &[(DevEui, Id)], new: &Application) -> Vec<String> {
        let mut sentences = BTreeSet::new();
        let sources: BTreeSet<Id> = devices.iter().map(|(_, application)| *application).collect();
        for old in sources.into_iter().filter_map(|id| self.state.application(id)) {
            if old.id == new.id {
                continue;
            }
            let own = devices.iter().filter(|(_, application)| *application == old.id);
            let own: Vec<DevEui> = own.map(|(dev_eui, _)| *dev_eui).collect();
            sentences.extend(self.readers_left(old, new));
            sentences.extend(thresholds_left(&own, old, new));
        }
        sentences.into_iter().collect()
    }

    fn readers_left(&self, old: &Application, new: &Application) -> Vec<String> {
        let targets = |application: &Application| {
            let all = self.state.integrations_of(application.id);
            all.filter_map(|it| Some((&it.name, Target::open(&self.vault, it)?)))
                .collect::<Vec<_>>()
        };
        let kept = targets(new);
        let mut left = targets(old);
        left.retain(|(_, target)| !kept.iter().any(|(_, other)| other.has_place_of(target)));
        let integrations = left.into_iter().map(|(name, _)| format!("the integration {name}"));
        let scope = MqttScope::Application(old.id);
        let accounts = self.state.mqtt_accounts().filter(|account| account.scope == scope);
        let accounts = accounts.map(|account| format!("the MQTT account {}", account.name));
        let sentence = |reader| format!("Their events no longer reach {reader} of {}.", old.name);
        integrations.chain(accounts).map(sentence).collect()
    }
}

fn thresholds_left(devices: &[DevEui], old: &Application, new: &Application) -> Vec<String> {
    let mut sentences = Vec::new();
    for threshold in old.thresholds.iter().flatten() {
        let is_left = |dev_eui: &DevEui| {
            let mut others = new.thresholds.iter().flatten();
            threshold.covers(*dev_eui)
                && !others.any(|other| other.covers(*dev_eui) && other.has_range_of(threshold))
        };
        if devices.iter().any(is_left) {
            let (key, name) = (&threshold.key, &old.name);
            sentences.push(format!(
                "The threshold for {key} of {name} no longer watches them, and its alerts end."
            ));
        }
    }
    sentences
}
