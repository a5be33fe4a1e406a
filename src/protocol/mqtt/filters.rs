//! Parses the topic filters of a SUBSCRIBE or UNSUBSCRIBE, by the rules of the client's version.
//!
//! Sources: MQTT 3.1.1 §4.7.1, §4.8; for bridges, repository eclipse-mosquitto/mosquitto,
//! `src/handle_subscribe.c`.

use crate::{
    CloseCause, Subscribe, SubscribeEvent, SubscribeRequest, Subscription, TopicError, Version,
};

/// Parses one filter. The inner error rejects only this filter.
///
/// * Errors: before MQTT 5.0, a filter that breaks the standard's syntax ends the connection. A
///   filter that only exceeds a limit of this server does not.
pub(crate) fn parse(
    version: Version,
    filter: &str,
) -> Result<Result<Subscription, TopicError>, CloseCause> {
    match Subscription::parse(filter) {
        Err(error @ (TopicError::Empty | TopicError::Nul | TopicError::WildcardMisplaced))
            if version < Version::V5 =>
        {
            Err(CloseCause::Filter(error))
        }
        parsed => Ok(parsed),
    }
}

/// Parses the filters of a SUBSCRIBE.
///
/// * `bridge`: a bridge must not get its own messages back, or they would loop, and it needs the
///   retain flag in order to retain a message on its side.
pub(crate) fn subscribe(
    version: Version,
    bridge: bool,
    subscribe: Subscribe,
) -> Result<SubscribeEvent, CloseCause> {
    let request = |SubscribeRequest { filter, mut options }| {
        let parsed = parse(version, &filter)?;
        // A shared subscription cannot have No Local (MQTT 5.0 §3.8.3.1).
        options.no_local |= bridge && parsed.as_ref().is_ok_and(|one| one.group.is_none());
        options.retain_as_published |= bridge;
        Ok((parsed, options))
    };
    Ok(SubscribeEvent {
        packet_id: subscribe.packet_id,
        requests: subscribe.requests.into_iter().map(request).collect::<Result<_, _>>()?,
        subscription_id: subscribe.subscription_id,
    })
}
