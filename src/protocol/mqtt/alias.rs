//! Topic aliases: numbers that stand for topic names in one direction of one connection.
//!
//! Source: MQTT 5.0 §3.3.2.3.4.

use crate::{PacketError, TopicError, TopicName};

/// The topic aliases for one direction of a connection. Topic alias `n` is stored at index `n - 1`.
#[derive(Debug, Default)]
pub(crate) struct Aliases {
    /// The highest topic alias that is allowed; 0 disables topic aliases.
    pub(crate) max: u16,
    topics: Vec<Option<TopicName>>,
}

/// The alias in an outgoing PUBLISH.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Alias {
    pub(crate) number: u16,
    /// Whether the alias is new, so that the packet must also contain the topic name.
    pub(crate) is_new: bool,
}

impl Aliases {
    /// Resolves the topic alias in a received PUBLISH to a topic name.
    ///
    /// * `topic`: the topic name in the packet. If the topic name is valid, the alias is mapped to
    ///   that name from now on.
    pub(crate) fn resolve(
        &mut self,
        alias: u16,
        topic: Result<TopicName, TopicError>,
    ) -> Result<TopicName, PacketError> {
        if !(1..=self.max).contains(&alias) {
            return Err(PacketError::TopicAlias);
        }
        let known = self.topics.get(usize::from(alias) - 1);
        if let (Err(TopicError::Empty), Some(Some(known))) = (&topic, known) {
            return Ok(known.clone());
        }
        let topic = topic.map_err(PacketError::Topic)?;
        self.set(alias, &topic);
        Ok(topic)
    }

    /// Chooses the alias for an outgoing topic. Aliases are assigned first come, first served, and
    /// are never reassigned. When all aliases are taken, further topics are sent without an alias.
    pub(crate) fn choose(&self, topic: &TopicName) -> Option<Alias> {
        let known = self.topics.iter().position(|one| one.as_ref() == Some(topic));
        let number = u16::try_from(known.unwrap_or(self.topics.len()) + 1).ok()?;
        (number <= self.max).then_some(Alias { number, is_new: known.is_none() })
    }

    /// Maps an alias in the range `1..=max` to a topic.
    pub(crate) fn set(&mut self, alias: u16, topic: &TopicName) {
        let alias = usize::from(alias);
        self.topics.resize(self.topics.len().max(alias), None);
        self.topics[alias - 1] = Some(topic.clone());
    }
}

#[cfg(test)]
mod tests {
    use clock::Instant;

    use crate::{Accept, Connection, ConnectionConfig, Event, Packet, Publish, ReasonCode};

    /// Opens a connection from an MQTT 5.0 client whose Topic Alias Maximum is 1.
    fn open() -> Connection {
        let mut connection = Connection::new(Instant::ZERO, ConnectionConfig::default());
        connection
            .handle_bytes(Instant::ZERO, b"\x10\x11\0\x04MQTT\x05\x02\0\0\x03\x22\0\x01\0\x01c");
        assert!(matches!(connection.poll_event(), Some(Event::Connect(_))));
        connection.accept(Instant::ZERO, Accept::default()).unwrap();
        connection.poll_transmit();
        connection
    }

    fn publish(topic: &str, alias: u8) -> Vec<u8> {
        let length = u8::try_from(topic.len()).unwrap();
        [&[0x30, length + 6, 0, length], topic.as_bytes(), &[3, 0x23, 0, alias]].concat()
    }

    #[test]
    fn a_client_sets_uses_and_changes_an_alias() {
        let mut connection = open();
        for (sent, meant) in [("a", "a"), ("", "a"), ("b", "b"), ("", "b")] {
            connection.handle_bytes(Instant::ZERO, &publish(sent, 7));
            let Some(Event::Publish(got)) = connection.poll_event() else { panic!("{sent}") };
            assert_eq!(got.topic.as_str(), meant);
        }
    }

    #[test]
    fn an_alias_that_is_too_high_or_unknown_ends_the_connection() {
        let wrong = [("a", 33, ReasonCode::TopicAliasInvalid), ("", 1, ReasonCode::ProtocolError)];
        for (topic, alias, reason) in wrong {
            let mut connection = open();
            connection.handle_bytes(Instant::ZERO, &publish(topic, alias));
            let Some(Event::Closed(closed)) = connection.poll_event() else { panic!("{alias}") };
            assert_eq!(closed.cause.reason(), reason);
        }
    }

    #[test]
    fn the_server_uses_only_as_many_aliases_as_the_client_accepts() {
        let mut connection = open();
        let plain = b"\x30\x04\0\x01b\0".to_vec();
        for (topic, bytes) in [("a", publish("a", 1)), ("b", plain), ("a", publish("", 1))] {
            let packet = Packet::Publish(Publish::new(topic.parse().unwrap(), ""));
            connection.send(Instant::ZERO, packet).unwrap();
            assert_eq!(connection.poll_transmit().unwrap(), bytes);
        }
    }
}
