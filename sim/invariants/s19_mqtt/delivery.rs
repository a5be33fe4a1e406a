//! Checks a single delivery to an MQTT client, for invariant S19.

use mqtt::TopicName;

use super::Coming;
use super::session::{Client, Link};

/// Checks that the client's account is allowed to read the topic of a delivery.
pub(super) fn may_see(client: &Client, coming: &Coming<'_>) -> Option<String> {
    let topic = TopicName::parse(coming.topic).ok()?;
    let sees = client.sees.as_ref()?;
    (!sees.matches(&topic)).then(|| format!("its account may see {} alone", sees.as_str()))
}

/// Checks that the client has subscribed to the topic, and that the delivery has the right QoS. The
/// expected QoS is the minimum of the published message's QoS and the subscription's QoS.
pub(super) fn is_wanted(client: &Client, coming: &Coming<'_>) -> Option<String> {
    let topic = TopicName::parse(coming.topic).ok()?;
    let Some(granted) = client.matching(&topic).map(|asked| asked.granted).max() else {
        return Some("it has not asked for that".to_owned());
    };
    let (granted, _) = granted?;
    let lower = granted.min(coming.published);
    (coming.qos != lower).then(|| format!("at QoS {} instead of {lower}", coming.qos))
}

/// Checks that the DUP flag is set only if the message could have been sent on an earlier
/// connection of the same session.
pub(super) fn dup(client: &Client, coming: &Coming<'_>) -> Option<String> {
    if !coming.dup {
        return None;
    }
    if coming.qos == 0 {
        return Some("DUP at QoS 0".to_owned());
    }
    match client.link {
        Some(Link { resumed: false, .. }) => Some("DUP in a new session".to_owned()),
        Some(Link { since, .. }) if coming.since.is_some_and(|first| first > since) => {
            Some("DUP, though it was said on this connection's time".to_owned())
        }
        Some(_) | None => None,
    }
}

/// Checks that a client has not received a message more times than the publisher sent it. The
/// delivery count is reset when the client connects to a different or rebooted node, because such a
/// node has no record of earlier deliveries.
pub(super) fn repeats(client: &mut Client, coming: &Coming<'_>, memory: u64) -> Vec<String> {
    let connection = client.connections;
    let got = client.got.entry(coming.item.clone()).or_default();
    if coming.retain {
        return Vec::new();
    }
    if got.connection != connection {
        (got.connection, got.here) = (connection, 0);
    }
    if got.memory != memory {
        (got.memory, got.plain) = (memory, 0);
    }
    got.here += 1;
    got.plain += u32::from(!coming.dup);
    let (here, plain) = (got.here, got.plain);
    let mut wrong = Vec::new();
    if coming.qos == 0 {
        let times = client.lightly.entry(coming.item.clone()).or_default();
        *times += 1;
        if *times > coming.times {
            wrong.push(format!("{times} times at QoS 0, said {} times", coming.times));
        }
    } else if here > coming.times {
        wrong.push(format!("{here} times on one connection, said {} times", coming.times));
    } else if plain > coming.times {
        wrong.push(format!("{plain} times without DUP, said {} times", coming.times));
    }
    wrong
}
