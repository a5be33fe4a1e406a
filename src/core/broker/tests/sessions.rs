//! Tests the limits of persistent sessions. Also tests that a persistent session preserves
//! subscription identifiers and retain flags.

use bytes::BytesMut;
use mqtt::{Disconnect, encode};
use store::MqttSubscription;
use store::limits::CLIENT_SESSIONS_MAX;

use super::*;

const SUBSCRIPTIONS_MAX: usize = 100;

fn reason_codes(bench: &mut Fixture, number: u64) -> Vec<ReasonCode> {
    let mut reasons = Vec::new();
    while let Some(event) = bench.peer(number).poll_event() {
        if let ClientEvent::Subscribed(suback) = event {
            reasons.extend(suback.reasons);
        }
    }
    reasons
}

#[test]
fn one_subscription_too_many_is_refused_alone() {
    for (version, refusal) in
        [(Version::V5, ReasonCode::QuotaExceeded), (Version::V311, ReasonCode::UnspecifiedError)]
    {
        let mut bench = Fixture::serving();
        bench.limit(store::MqttLimit::SessionSubscriptions, SUBSCRIPTIONS_MAX as u64);
        bench.connect(1, config(version, "listener").persistent(3_600));
        let filters: Vec<String> = (0..=SUBSCRIPTIONS_MAX).map(|n| format!("plant/{n}")).collect();
        let wanted: Vec<_> = filters.iter().map(|filter| (filter.as_str(), QOS1)).collect();
        bench.act(1, |peer, now| {
            peer.subscribe(now, &wanted).unwrap();
        });
        bench.commit();
        let mut expected = vec![ReasonCode::GrantedQos1; SUBSCRIPTIONS_MAX];
        expected.push(refusal);
        assert_eq!(reason_codes(&mut bench, 1), expected);
        // A client that has reached its subscription limit can still replace an existing
        // subscription. Unsubscribing from one filter makes room for a new subscription.
        bench.subscribe(1, "plant/0");
        bench.act(1, |peer, now| {
            peer.unsubscribe(now, &["plant/1"]).unwrap();
        });
        bench.subscribe(1, "plant/more");
        bench.commit();
        assert_eq!(reason_codes(&mut bench, 1), [ReasonCode::GrantedQos1; 2]);
        assert!(bench.peer(1).is_connected());
    }
}

const QOS1: Qos = Qos::AtLeastOnce;

#[test]
fn one_session_too_many_is_told_so_and_the_operator_too() {
    let mut bench = Fixture::serving();
    let open = |number: usize| Command::OpenClientSession {
        client_id: format!("{ACCOUNT}/{number}"),
        account: ACCOUNT.to_owned(),
        clean_start: false,
        expiry_s: 3_600,
        node: NodeId(2),
    };
    let proposal = |number: usize| {
        let name = u128::try_from(1_000 + number).unwrap().to_le_bytes();
        Proposal::new(RequestId(name), open(number))
    };
    bench.apply((0..CLIENT_SESSIONS_MAX).map(proposal).collect());
    for (stream, version, expected) in [
        (1, Version::V5, ReasonCode::QuotaExceeded),
        (2, Version::V311, ReasonCode::ServerUnavailable),
    ] {
        bench.open(stream, config(version, "one more").persistent(3_600));
        bench.commit();
        assert_eq!(closed(bench.peer(stream)), Some(ClientClosed::Refused(expected)));
        let incidents = bench.broker.take_incidents();
        assert!(
            incidents.iter().any(|note| matches!(note, Incident::NoSession { .. })),
            "{incidents:?}"
        );
    }
    assert!(!bench.connect(3, config(Version::V5, "passing")), "others are let in");
}

#[test]
fn identifiers_and_the_retain_flag_as_published_come_through_a_persistent_session() {
    let mut bench = Fixture::serving();
    bench.connect(1, lasting("listener"));
    let client_id = format!("{ACCOUNT}/listener");
    let add = vec![MqttSubscription {
        filter: "plant/#".into(),
        qos: 1,
        no_local: false,
        retain_as_published: true,
        retain_handling: 0,
        identifier: Some(42),
    }];
    let fence = bench.state.client_session(&client_id).unwrap().fence;
    let command = Command::Subscribe { client_id, fence, add, remove: vec![] };
    bench.apply(vec![Proposal::new(RequestId([50; 16]), command)]);
    bench.act(1, Peer::disconnect);
    bench.commit();
    bench.connect(2, config(Version::V5, "publisher"));
    bench.say(2, "plant/a", "kept", QOS1, true);
    bench.say(2, "plant/a", "passing", QOS1, false);
    bench.commit();
    bench.reconnect(1, 3);
    let mut came = Vec::new();
    while let Some(event) = bench.peer(3).poll_event() {
        if let ClientEvent::Message(publish) = event {
            came.push((publish.payload, publish.retain, publish.subscription_ids));
        }
    }
    assert_eq!(came, [("kept".into(), true, vec![42]), ("passing".into(), false, vec![42])]);
}

#[test]
fn the_expiry_that_a_client_gives_as_it_leaves_counts() {
    let week = BrokerConfig::new(NODE).session_expiry_s;
    for (given, kept) in [(None, Some(3_600)), (Some(60), Some(60)), (Some(0), None)]
        .into_iter()
        .chain([(Some(u32::MAX), Some(week))])
    {
        let mut bench = Fixture::serving();
        bench.connect(1, lasting("device"));
        let mut leaves = Disconnect::new(ReasonCode::Success);
        leaves.session_expiry_secs = given;
        let mut bytes = BytesMut::new();
        encode(Version::V5, &Packet::Disconnect(leaves), &mut bytes).unwrap();
        bench.with(|broker, view| broker.handle_bytes(view, StreamId(1), &bytes));
        bench.commit();
        let session = bench.state.client_session(&format!("{ACCOUNT}/device"));
        assert_eq!(session.map(|session| session.expiry_s), kept, "{given:?}");
    }
}

#[test]
fn news_of_the_cluster_reach_persistent_sessions_and_others() {
    let mut bench = Fixture::serving();
    bench.connect(1, lasting("stays"));
    bench.connect(2, config(Version::V5, "goes"));
    for client in [1, 2] {
        bench.subscribe(client, "$SYS/brokers/+/cluster/#");
    }
    bench.commit();
    bench.with(|broker, view| {
        broker.handle_notice(view, "$SYS/brokers/n1/cluster/down", b"n2".to_vec());
    });
    assert_eq!(
        (bench.received(1), bench.received(2)),
        (vec!["n2".to_owned()], vec!["n2".to_owned()])
    );
}

#[test]
fn one_shared_subscription_too_many_is_refused_alone() {
    let mut bench = Fixture::serving();
    bench.connect(1, config(Version::V5, "member"));
    for number in 0..=SUBSCRIPTIONS_MAX {
        bench.subscribe(1, &format!("$share/group/{number}"));
        bench.commit();
    }
    assert_eq!(reason_codes(&mut bench, 1).last(), Some(&ReasonCode::QuotaExceeded));
}
