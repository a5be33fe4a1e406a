//! Tests that a will is subject to the same permission checks as any other message from the client.
//! The broker checks the client's permission twice: when the client connects, and just before
//! publishing the Last Will.

use mqtt::Will;
use store::model::Application;

use super::*;

const APPLICATION: Id = Id([4; 16]);

/// Adds a Last Will with the payload `"lost"` to a client configuration.
fn with_will(mut config: ClientConfig, topic: &str, delay_secs: u32) -> ClientConfig {
    config.connect.will = Some(Will {
        topic: TopicName::parse(topic).unwrap(),
        payload: "lost".into(),
        qos: Qos::AtLeastOnce,
        retain: true,
        delay_secs,
        properties: mqtt::MessageProperties::default(),
    });
    config
}

fn of(account: &str, version: Version) -> ClientConfig {
    ClientConfig::new(version, "device").account(account, PASSWORD)
}

#[test]
fn a_will_that_its_account_may_not_publish_is_left_out() {
    let own = format!("application/{APPLICATION}/state");
    let event = format!("application/{APPLICATION}/device/0102030405060708/event/up");
    let mut bench = Fixture::serving();
    let (id, tenant_id) = (APPLICATION, Id([2; 16]));
    let value = Application { id, tenant_id, name: "office".into(), ..Application::default() };
    let command = Command::PutApplication(Put { must_exist: None, value });
    bench.apply(vec![Proposal::new(RequestId([99; 16]), command)]);
    bench.account("reader", MqttScope::All, false);
    bench.account("office", MqttScope::Application(APPLICATION), true);
    let refused = [
        ("reader", "anywhere"),
        ("office", "anywhere"),
        ("office", "application/05050505-0505-0505-0505-050505050505/state"),
        ("office", event.as_str()),
        (ACCOUNT, event.as_str()),
        (ACCOUNT, "$SYS/broker"),
    ];
    let mut stream = 0;
    for version in [Version::V311, Version::V5] {
        for (account, topic) in refused {
            stream += 1;
            bench.connect(stream, with_will(of(account, version), topic, 0));
            bench.with(|broker, view| broker.handle_closed(view, StreamId(stream)));
            let incidents = bench.broker.take_incidents();
            assert!(
                incidents.iter().any(|note| matches!(note, Incident::NotAllowed { .. })),
                "{incidents:?}"
            );
        }
        stream += 1;
        bench.connect(stream, with_will(of("office", version), &own, 0));
    }
    bench.commit();
    assert_eq!(bench.state.retained_messages().count(), 1, "the first one's, taken over");
    assert!(bench.state.retained(&own).is_some());
}

#[test]
fn a_will_is_not_published_once_its_account_may_not_say_it_any_more() {
    for (can_publish, kept) in [(true, 1), (false, 0)] {
        let mut bench = Fixture::serving();
        let dies = with_will(of("office", Version::V5).persistent(3_600), "state", 60);
        bench.account("office", MqttScope::All, true);
        bench.connect(1, dies);
        bench.with(|broker, view| broker.handle_closed(view, StreamId(1)));
        bench.commit();
        bench.account("office", MqttScope::All, can_publish);
        bench.pass(60_000);
        bench.commit();
        assert_eq!(bench.state.retained_messages().count(), kept);
    }
}

#[test]
fn a_delayed_will_is_void_if_its_session_goes_on_anywhere_and_due_if_it_ends() {
    for (clean_start, kept) in [(false, 0), (true, 1)] {
        for elsewhere in [false, true] {
            let mut bench = Fixture::serving();
            let mut config = with_will(lasting("device"), "state", 60);
            bench.connect(1, config.clone());
            bench.with(|broker, view| broker.handle_closed(view, StreamId(1)));
            bench.commit();
            if elsewhere {
                let mut proposal = opened_elsewhere(&format!("{ACCOUNT}/device"));
                if let Command::OpenClientSession { clean_start: clean, .. } = &mut proposal.command
                {
                    *clean = clean_start;
                }
                bench.apply(vec![proposal]);
            } else {
                config.connect.clean_start = clean_start;
                bench.connect(2, config);
            }
            bench.commit();
            assert_eq!(bench.state.retained_messages().count(), kept, "{clean_start} {elsewhere}");
            bench.pass(60_000);
            bench.commit();
            assert_eq!(bench.state.retained_messages().count(), kept, "{clean_start} {elsewhere}");
        }
    }
}

#[test]
fn a_node_without_a_quorum_does_not_repeat_a_will_that_the_majority_has_published() {
    let mut bench = Fixture::serving();
    bench.connect(1, config(Version::V5, "watcher"));
    bench.subscribe(1, "state");
    bench.connect(2, with_will(config(Version::V5, "device"), "state", 0));
    bench.commit();
    bench.broker.set_quorum(false);
    bench.with(|broker, view| broker.handle_closed(view, StreamId(2)));
    let client_id = format!("{ACCOUNT}/device");
    let stamp = bench.state.will(&client_id).unwrap().stamp;
    let command = Command::EndWill { client_id, stamp, publish: true };
    bench.apply(vec![Proposal::new(RequestId([99; 16]), command)]);
    bench.commit();
    assert_eq!(bench.received(1), ["lost"]);
}

#[test]
fn a_will_behind_a_silent_node_comes_after_one_and_a_half_keep_alives() {
    for (keep_alive_secs, due_ms) in [(10, Some(15_000)), (0, None)] {
        let mut bench = Fixture::serving();
        let mut pump = with_will(config(Version::V5, "pump"), "state", 0);
        pump.connect.keep_alive_secs = keep_alive_secs;
        bench.connect(1, pump);
        bench.crash();
        let silent = BTreeMap::from([(NODE, bench.now().instant)]);
        let published = (1..100).map(|secs| secs * 1_000).find(|_| {
            bench.millis += 1_000;
            bench.with(|broker, view| broker.publish_orphaned_wills(view, &[], &silent));
            bench.commit();
            bench.state.retained("state").is_some()
        });
        assert_eq!(published, due_ms);
    }
}
