//! Checks a single delivery to an MQTT client, for invariant S19.

use mqtt::TopicName;

use super::Delivery;
use super::session::{Client, Connection};

/// Checks that the client's account is allowed to read the topic of a delivery.
pub(super) fn may_see(client: &Client, delivery: &Delivery<'_>) -> Option<String> {
    let topic = TopicName::parse(delivery.topic).ok()?;
    let sees = client.sees.as_ref()?;
    (!sees.matches(&topic)).then(|| format!("its account may see {} alone", sees.as_str()))
}

/// Checks that the client has subscribed to the topic, and that the delivery has the right QoS. The
/// expected QoS is the minimum of the published message's QoS and the subscription's QoS.
pub(super) fn is_wanted(client: &Client, delivery: &Delivery<'_>) -> Option<String> {
    let topic = TopicName::parse(delivery.topic).ok()?;
    let Some(granted) = client.matching(&topic).map(|asked| asked.granted).max() else {
        return Some("it has not asked for that".to_owned());
    };
    let (granted, _) = granted?;
    let lower = granted.min(delivery.published);
    (delivery.qos != lower).then(|| format!("at QoS {} instead of {lower}", delivery.qos))
}

/// Checks that the DUP flag is set only if the message could have been sent on an earlier
/// connection of the same session.
pub(super) fn dup(client: &Client, delivery: &Delivery<'_>) -> Option<String> {
    if !delivery.dup {
        return None;
    }
    if delivery.qos == 0 {
        return Some("DUP at QoS 0".to_owned());
    }
    match client.link {
        Some(Connection { resumed: false, .. }) => Some("DUP in a new session".to_owned()),
        Some(Connection { since, .. }) if delivery.since.is_some_and(|first| first > since) => {
            Some("DUP, though it was said on this connection's time".to_owned())
        }
        Some(_) | None => None,
    }
}

/// Checks that a client has not received a message more times than the publisher sent it. The
/// delivery count is reset when the client connects to a different or rebooted node, because such a
/// node has no record of earlier deliveries.
pub(super) fn repeats(client: &mut Client, delivery: &Delivery<'_>, memory: u64) -> Vec<String> {
    let connection = client.connections;
    let got = client.got.entry(delivery.item.clone()).or_default();
    if delivery.retain {
        return Vec::new();
    }
    if got.connection != connection {
        (got.connection, got.here) = (connection, 0);
    }
    if got.memory != memory {
        (got.memory, got.plain) = (memory, 0);
    }
    got.here += 1;
    got.plain += u32::from(!delivery.dup);
    let (here, plain) = (got.here, got.plain);
    let mut wrong = Vec::new();
    if delivery.qos == 0 {
        let times = client.lightly.entry(delivery.item.clone()).or_default();
        *times += 1;
        if *times > delivery.times {
            wrong.push(format!("{times} times at QoS 0, said {} times", delivery.times));
        }
    } else if here > delivery.times {
        wrong.push(format!("{here} times on one connection, said {} times", delivery.times));
    } else if plain > delivery.times {
        wrong.push(format!("{plain} times without DUP, said {} times", delivery.times));
    }
    wrong
}
