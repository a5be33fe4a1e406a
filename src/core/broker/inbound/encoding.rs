//! Holds back a downlink command with an `object`, and what its client sends after it, until the
//! script of the device's codec has made a payload of it.

use bytes::Bytes;
use codec::{Object, Report, Task};
use integration::command_down::{self, Payload};
use integration::payload_codec::{self, NO_CODEC, Step};
use mqtt::{Event, Publish};
use store::MqttAction;
use store::model::Device;

use crate::{Broker, BrokerView, Effect, StreamId, Token};

/// The state of a client's first postponed packet, if that is such a command.
#[derive(Debug)]
pub(crate) enum Encoding {
    Running,
    Done(Box<Report>),
}

impl Broker {
    /// Handles a PUBLISH, unless it must wait for a script.
    pub(crate) fn publish_or_encode(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        publish: Publish,
    ) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let report = match client.ordering.encoding.take() {
            Some(Encoding::Done(report)) => Some(*report),
            Some(Encoding::Running) => None,
            None if client.ordering.is_ending => None,
            None => match self.begin_encoding(view, stream, &publish) {
                Some(Step::Script(job)) => {
                    let token = self.tokens.issue();
                    self.encodings.insert(token, stream);
                    self.effects.push_back(Effect::RunScript { token, job });
                    let Some(client) = self.clients.get_mut(&stream) else { return };
                    client.ordering.encoding = Some(Encoding::Running);
                    return client.ordering.postponed.push_front(Event::Publish(publish));
                }
                Some(Step::Done(report)) => Some(report),
                None => None,
            },
        };
        self.handle_publish(view, stream, publish, report);
    }

    fn begin_encoding(
        &self,
        view: BrokerView<'_>,
        stream: StreamId,
        publish: &Publish,
    ) -> Option<Step> {
        let topic = publish.topic.as_str();
        let (application, dev_eui) = command_down::parse_topic(topic)?;
        let device = view.state.device(dev_eui).filter(|one| one.application_id == application)?;
        payload_codec::codec_of(view.state, device)?;
        let identity = self.clients.get(&stream)?.identity.as_ref()?;
        let account = view.state.mqtt_account(&identity.account.name)?;
        view.state
            .mqtt_allows(account, identity.client_id(), MqttAction::Publish, topic)
            .then_some(())?;
        let Payload::Object { f_port, object } =
            command_down::parse(dev_eui, &publish.payload).ok()?.payload
        else {
            return None;
        };
        payload_codec::begin_for(view.state, device, Task::Encode { object, f_port }, view.now.wall)
    }

    /// Call this with the answer to an [`Effect::RunScript`].
    pub fn handle_script_ran(&mut self, view: BrokerView<'_>, token: Token, report: Report) {
        let Some(stream) = self.encodings.remove(&token) else { return };
        let client = self.clients.get_mut(&stream);
        if let Some(encoding) = client.and_then(|client| client.ordering.encoding.as_mut()) {
            *encoding = Encoding::Done(Box::new(report));
            self.settle(view, stream);
        }
    }
}

/// Returns the port and the payload for a command with an `object`.
///
/// * `report`: the codec's answer, if the command could wait for it.
pub(crate) fn encoded(
    view: BrokerView<'_>,
    device: &Device,
    f_port: Option<u8>,
    object: Object,
    report: Option<Report>,
) -> Result<(u8, Bytes), String> {
    let task = Task::Encode { object, f_port };
    let step = report.map(Step::Done);
    match step.or_else(|| payload_codec::begin_for(view.state, device, task, view.now.wall)) {
        Some(Step::Done(report)) => payload_codec::downlink_of(report, f_port),
        Some(Step::Script(_)) => {
            Err("no script runs for a will, or for a client that is disconnected".to_owned())
        }
        None => Err(NO_CODEC.to_owned()),
    }
}
