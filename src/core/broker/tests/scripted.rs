//! MQTT 3.1.1 clients that send exactly the packets that a test names, and answer nothing.

use bytes::BytesMut;
use mqtt::{
    Decoder, Delivery, PacketId, Subscribe, SubscribeOptions, SubscribeRequest, Unsubscribe, encode,
};

use super::*;

/// Parses a packet such as `subscribe TOPIC QOS`, `retain TOPIC PAYLOAD QOS ID` or `pubrel ID`.
fn packet(text: &str) -> Packet {
    let words: Vec<&str> = text.split(' ').collect();
    let id = |word: &str| word.parse::<PacketId>().unwrap();
    let ack = |word| Ack::new(id(word), ReasonCode::Success);
    let (packet_id, user) = (id("1000"), Vec::new());
    match words[..] {
        [kind @ ("publish" | "retain"), topic, payload, qos, packet_id] => {
            let delivery = match qos {
                "0" => Delivery::AtMostOnce,
                "1" => Delivery::AtLeastOnce { packet_id: id(packet_id), dup: false },
                _ => Delivery::ExactlyOnce { packet_id: id(packet_id), dup: false },
            };
            let plain = Publish::new(topic.parse().unwrap(), payload.to_owned());
            Packet::Publish(Publish { delivery, retain: kind == "retain", ..plain })
        }
        ["subscribe", filter, qos] => {
            let qos = Qos::from_u8(qos.parse().unwrap()).unwrap();
            let options = SubscribeOptions { qos, ..SubscribeOptions::default() };
            let requests = vec![SubscribeRequest { filter: filter.into(), options }];
            Packet::Subscribe(Subscribe { packet_id, requests, subscription_id: None, user })
        }
        ["unsubscribe", filter] => {
            Packet::Unsubscribe(Unsubscribe { packet_id, filters: vec![filter.into()], user })
        }
        ["puback", id] => Packet::Puback(ack(id)),
        ["pubrec", id] => Packet::Pubrec(ack(id)),
        ["pubrel", id] => Packet::Pubrel(ack(id)),
        ["pubcomp", id] => Packet::Pubcomp(ack(id)),
        ["disconnect"] => Packet::Disconnect(mqtt::Disconnect::new(ReasonCode::Success)),
        _ => panic!("{text}"),
    }
}

impl Fixture {
    /// Sends the CONNECT of a scripted client.
    pub(super) fn dial(&mut self, number: u64, config: ClientConfig) {
        self.scripted.insert(StreamId(number), Vec::new());
        self.with(|broker, view| broker.handle_opened(view, StreamId(number), origin()));
        self.write(number, [Packet::Connect(Box::new(config.connect))]);
    }

    /// Connects a scripted client with a persistent session. Returns what follows the CONNACK.
    pub(super) fn resume(&mut self, number: u64, name: &str) -> Vec<String> {
        self.dial(number, config(Version::V311, name).persistent(3_600));
        self.commit();
        let mut packets = self.read(number);
        assert_eq!(packets.remove(0), "connack");
        packets
    }

    /// Sends packets in one write. See [`packet`] for their form.
    pub(super) fn send(&mut self, number: u64, packets: &[&str]) {
        self.write(number, packets.iter().map(|text| packet(text)));
    }

    fn write(&mut self, number: u64, packets: impl IntoIterator<Item = Packet>) {
        let mut bytes = BytesMut::new();
        for packet in packets {
            encode(Version::V311, &packet, &mut bytes).unwrap();
        }
        self.with(|broker, view| broker.handle_bytes(view, StreamId(number), &bytes));
    }

    /// Returns the packets that a scripted client has received since the last call.
    pub(super) fn read(&mut self, number: u64) -> Vec<String> {
        let mut decoder = Decoder::client(Version::V311, u32::MAX);
        decoder.feed(&core::mem::take(self.scripted.get_mut(&StreamId(number)).unwrap()));
        let describe = |packet: Packet| {
            let kind = format!("{:?}", packet.kind()).to_lowercase();
            if let Packet::Publish(publish) = &packet {
                let kind = if publish.retain { "retain" } else { "publish" };
                let id = publish.delivery.packet_id().map_or(0, PacketId::get);
                format!("{kind} {} {id}", String::from_utf8_lossy(&publish.payload))
            } else if let Packet::Puback(ack)
            | Packet::Pubrec(ack)
            | Packet::Pubrel(ack)
            | Packet::Pubcomp(ack) = &packet
            {
                format!("{kind} {}", ack.packet_id)
            } else {
                kind
            }
        };
        core::iter::from_fn(|| decoder.next_packet().unwrap()).map(describe).collect()
    }

    /// Ends a connection without a DISCONNECT.
    pub(super) fn cut(&mut self, number: u64) {
        self.with(|broker, view| broker.handle_closed(view, StreamId(number)));
    }

    /// Replaces the broker by one that knows only the replicated state, as on another node.
    pub(super) fn crash(&mut self) {
        self.proposed.clear();
        let seed = Sha256::digest(self.index.to_le_bytes()).into();
        self.broker = Broker::new(BrokerConfig::new(NODE), 2, seed);
        self.broker.set_serving(true);
        self.broker.set_quorum(true);
    }
}
