//! Tests that a node gives consistent responses to several API clients, even across crashes. Also
//! tests that the checker detects incorrect responses.

use std::collections::BTreeMap;

use api::Outcome;

use super::*;
use crate::linearizability::{CallLog, ClientFact, ClientOracle, Verdict};
use crate::trace::{Format, Trace};
use crate::world::partner::Partner;
use crate::world::*;

const STORY: &str = "title = \"callers\"\nduration = \"1m\"";
const SIZES: Sizes = Sizes { devices: 2, gateways: 1, applications: 1, queues: 2 };
const MINUTE: Duration = Duration::from_secs(60);

/// Runs four API clients against one node for a minute, and returns their calls and the responses.
///
/// * `crashes`: if true, the node crashes twice, first from a power cut and later because its
///   process is killed.
/// * `api`: takes the callback that sends API calls to the node, and returns the callback that the
///   clients will use. A test can return a wrapper that alters responses, and so simulate a faulty
///   node.
fn lived(seed: u64, crashes: bool, api: fn(ApiHandle) -> ApiHandle) -> Vec<CallEvent> {
    let events = Arc::new(Mutex::new(Vec::new()));
    let heard = Arc::clone(&events);
    let thread = std::thread::spawn(move || {
        new_runtime(seed).block_on(async move {
            Net::start();
            let scenario = Scenario::parse("t.toml", STORY).unwrap();
            let record = Record::new(Trace::new(Format::Silent, Box::new(std::io::sink())));
            let join_server = JoinServer::new(&scenario, Seed(seed), &record);
            let partner = Partner::new(&scenario, Seed(seed), &record);
            let place = (0, &Addresses::new(1));
            let machine =
                Machine::new(&scenario, Seed(seed), place, (&join_server, &partner), &record);
            machine.start();
            assert!(
                Operator::new(std::slice::from_ref(&machine), &record).ready_within(MINUTE).await
            );
            let running = machine.clone();
            let honest = api_of(move || running.node());
            let objects = TestObjects::new(SIZES);
            objects.prepare(&honest).await.unwrap();
            let begin = virtual_now();
            let callers = (0..4).map(|number| {
                let heard = Arc::clone(&heard);
                let pause = Duration::from_millis(20)..Duration::from_millis(400);
                let hear = move |event| locked(&heard).push(event);
                let apis = vec![api(Arc::clone(&honest))];
                let caller = Caller::new(Seed(seed), number, pause, &objects, apis, hear);
                madsim::task::spawn(caller.run(begin + MINUTE))
            });
            let callers: Vec<_> = callers.collect();
            if crashes {
                sleep_virtual(Duration::from_secs(20)).await;
                machine.power_cut();
                sleep_virtual(Duration::from_secs(2)).await;
                machine.start();
                sleep_virtual(Duration::from_secs(20)).await;
                machine.kill();
                machine.start();
            }
            for caller in callers {
                caller.await.unwrap();
            }
        });
    });
    thread.join().unwrap();
    std::mem::take(&mut *locked(&events))
}

/// Checks a recorded history of API calls for inconsistent responses. Returns a message for each
/// inconsistency. Also returns the recorded API calls, as a [`CallLog`].
fn judged(events: &[CallEvent]) -> (Vec<String>, CallLog) {
    let (mut book, mut oracle) = (CallLog::new(false), ClientOracle::new(false));
    let mut wrong = Vec::new();
    for event in events {
        book.observe(event);
        wrong.extend(oracle.observe(&ClientFact::Call(event.clone())));
    }
    for (key, verdict) in book.judge() {
        if !matches!(verdict, Verdict::Linearizable { .. }) {
            wrong.push(format!("{key}: {verdict}"));
        }
    }
    (wrong, book)
}

/// Counts the API responses that the clients received, by kind.
fn answers(events: &[CallEvent]) -> BTreeMap<String, u32> {
    let mut answers = BTreeMap::new();
    for event in events {
        let CallEvent::Returned { response, .. } = event else { continue };
        let text = response.as_ref().map_or_else(|| "unknown".to_owned(), |one| format!("{one:?}"));
        let text = text.replace("Register(", "").replace("Queue(", "");
        let word = text.split(|sign: char| !sign.is_alphanumeric()).next().unwrap_or_default();
        *answers.entry(word.to_owned()).or_default() += 1;
    }
    answers
}

#[test]
fn what_a_node_tells_its_callers_fits_together_over_crashes() {
    let events = lived(1, true, |api| api);
    let (wrong, book) = judged(&events);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let (all, answered) = book.counts();
    assert!(all > 800 && answered > all * 3 / 4 && answered < all, "{answered} of {all}");
    let answers = answers(&events);
    for kind in ["Done", "AlreadyExists", "NotFound", "Value", "Items", "unknown"] {
        assert!(answers.get(kind).is_some_and(|count| *count >= 5), "{kind}: {answers:?}");
    }
    assert!(!answers.contains_key("Odd"), "{answers:?}");
}

#[test]
fn callers_repeat_from_their_seed() {
    let events = lived(2, true, |api| api);
    assert_eq!(events, lived(2, true, |api| api));
    assert_ne!(events, lived(3, true, |api| api));
}

/// Simulates a faulty node whose cache never expires. The node caches the result of the first
/// `GetDevice` call for each device, and returns the cached result even after the device has
/// changed.
fn forgetful(api: ApiHandle) -> ApiHandle {
    let cache: Arc<Mutex<BTreeMap<String, Outcome>>> = Arc::default();
    Arc::new(move |operation| {
        let Operation::GetDevice(ops::GetDevice(id)) = &operation else { return api(operation) };
        let (id, cache) = (id.clone(), Arc::clone(&cache));
        let calling = api(operation)?;
        Some(Box::pin(async move {
            let outcome = calling.await?;
            Ok(locked(&cache).entry(id).or_insert(outcome).clone())
        }))
    })
}

/// Simulates a faulty node that confirms the deletion of a gateway but keeps the gateway.
fn lazy(api: ApiHandle) -> ApiHandle {
    Arc::new(move |operation| {
        let Operation::DeleteGateway(ops::DeleteGateway(id)) = operation else {
            return api(operation);
        };
        let calling = api(ops::GetGateway(id).into())?;
        Some(Box::pin(async move {
            calling.await?;
            Ok(Outcome::Empty(api::wire::Empty {}))
        }))
    })
}

#[test]
fn stale_reads_and_deletions_not_done_are_noticed() {
    let (wrong, _) = judged(&lived(1, false, forgetful));
    let text = wrong.join("\n");
    assert!(text.contains("monotonic reads") && text.contains("its own writes"), "{text}");
    assert!(text.contains("device 5e1f000000010000: not linearizable"), "{text}");
    assert!(!text.contains("gateway") && !text.contains("queue"), "{text}");
    let (wrong, _) = judged(&lived(1, false, lazy));
    let text = wrong.join("\n");
    assert!(text.contains("gateway 5e1f000000020000: not linearizable"), "{text}");
    assert!(!text.contains("device") && !text.contains("queue"), "{text}");
}
