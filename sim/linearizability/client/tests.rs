//! Tests the per-client consistency checker with both valid and contradictory API responses.

use super::*;
use crate::linearizability::{Item, QueueInput, QueueOutput, RegisterInput, RegisterOutput};
use QueueInput::{Cancel, Enqueue, Flush, List};
use RegisterInput::{Create, Delete, Get, Update};
use RegisterOutput::{AlreadyExists, Done, NotDone, NotFound, Value};

const KEY: &str = "gateway 1";
const QUEUE: &str = "queue of 1";

/// A handwritten sequence of API calls for a test. Call times are in milliseconds. The requests and
/// responses are passed to the checker in chronological order.
#[derive(Default)]
struct Script(Vec<(u64, bool, CallEvent)>);

impl Script {
    fn add(mut self, client: &str, key: &str, times: (u64, u64), asked: ApiRequest) -> Self {
        let (call, at) = (CallId(self.0.len() as u64), Duration::from_millis(times.0));
        let (client, key) = (client.to_owned(), key.to_owned());
        let event = CallEvent::Called { call, client, key, at, request: asked };
        self.0.push((times.0, false, event));
        self
    }

    fn end(mut self, times: (u64, u64), response: Option<ApiResponse>) -> Self {
        let (call, at) = (CallId(self.0.len() as u64 - 1), Duration::from_millis(times.1));
        self.0.push((times.1, true, CallEvent::Returned { call, at, response }));
        self
    }

    /// Adds an API call and its response to the history. The call always targets the same test
    /// gateway ([`KEY`]).
    fn call(
        self,
        client: &str,
        times: (u64, u64),
        input: RegisterInput,
        output: impl Into<Option<RegisterOutput>>,
    ) -> Self {
        let asked = self.add(client, KEY, times, ApiRequest::Register(input));
        asked.end(times, output.into().map(ApiResponse::Register))
    }

    /// Adds an API call and its response to the history. The call reads or changes the downlink
    /// queue named [`QUEUE`].
    fn queue(
        self,
        client: &str,
        times: (u64, u64),
        input: QueueInput,
        output: impl Into<Option<QueueOutput>>,
    ) -> Self {
        let asked = self.add(client, QUEUE, times, ApiRequest::Queue(input));
        asked.end(times, output.into().map(ApiResponse::Queue))
    }

    fn judge(self, transmits: bool) -> Vec<String> {
        let mut events = self.0;
        // If one API call returns at the same instant that another begins, the two calls are
        // treated as overlapping.
        events.sort_by_key(|(at, ends, _)| (*at, *ends));
        let mut oracle = ClientOracle::new(transmits);
        events.into_iter().flat_map(|(_, _, e)| oracle.observe(&ClientFact::Call(e))).collect()
    }
}

fn script() -> Script {
    Script::default()
}

fn text(text: &str) -> String {
    text.to_owned()
}

fn value(name: &str) -> RegisterOutput {
    Value(text(name))
}

/// Builds a list of queue items from space-separated item names. A trailing `*` on a name marks the
/// downlink as pending, which means that the server has started to send it. Other items are still
/// waiting in the queue.
fn items(words: &str) -> QueueOutput {
    let item = |word: &str| Item {
        name: word.trim_end_matches('*').to_owned(),
        pending: word.ends_with('*'),
    };
    QueueOutput::Items(words.split_whitespace().map(item).collect())
}

fn fine(script: Script) {
    assert_eq!(script.judge(true), Vec::<String>::new());
}

/// Asserts that the checker reports exactly one error, and that the error message contains `says`.
fn wrong(script: Script, says: &str) {
    one(&script.judge(true), says);
}

fn one(found: &[String], says: &str) {
    assert!(found.len() == 1 && found[0].contains(says), "{says}: {found:?}");
}

fn written(first: &str, second: &str) -> Script {
    script().call("w", (0, 9), Create(text(first)), Done).call(
        "w",
        (20, 29),
        Update(text(second)),
        Done,
    )
}

#[test]
fn what_was_written_is_seen_while_it_is_being_written_and_later() {
    let early = script()
        .call("w", (0, 50), Create(text("a")), None)
        .call("r", (10, 20), Get, value("a"))
        .call("s", (60, 70), Get, value("a"));
    fine(early);
    fine(written("a", "b").call("r", (30, 31), Get, value("b")));
}

#[test]
fn phantoms_and_refused_writes_are_caught() {
    wrong(written("a", "b").call("r", (30, 31), Get, value("c")), "which no client wrote");
    wrong(
        script().call("r", (0, 1), Get, value("a")).call("w", (2, 3), Create(text("a")), Done),
        "which no client wrote",
    );
    let refused = script().call("w", (0, 9), Create(text("a")), NotDone);
    wrong(refused.call("r", (20, 21), Get, value("a")), "which was refused");
    let refused_later = script().call("w", (0, 90), Create(text("a")), AlreadyExists).call(
        "r",
        (20, 21),
        Get,
        value("a"),
    );
    wrong(refused_later, "which is refused now");
    let twice = written("a", "b").call("r", (30, 40), Create(text("a")), None);
    wrong(twice, "r writes to gateway 1 what w wrote");
}

#[test]
fn a_reader_may_go_from_one_value_to_a_later_or_a_concurrent_one() {
    let forth = written("a", "b").call("r", (10, 11), Get, value("a"));
    fine(forth.call("r", (30, 31), Get, value("b")));
    // The two writes overlap in time, so either write could be the newer one.
    let apart = script()
        .call("w", (0, 50), Create(text("a")), None)
        .call("x", (5, 60), Update(text("b")), Done)
        .call("r", (61, 62), Get, value("b"))
        .call("r", (63, 64), Get, value("a"));
    fine(apart);
    // The checker tracks each client separately, so what client `r` has seen does not constrain
    // client `s`. Only client `r` has seen the new value, so client `s` is still allowed to read
    // the old value.
    let others = written("a", "b").call("r", (30, 31), Get, value("b"));
    fine(others.call("s", (32, 33), Get, value("a")));
}

#[test]
fn an_older_value_after_a_newer_one_is_caught() {
    let back = written("a", "b").call("r", (30, 31), Get, value("b"));
    wrong(back.call("r", (32, 33), Get, value("a")), "after it saw b: monotonic reads");
    // Client `s` reads the first write's value before the second write begins. The first write is
    // never acknowledged, but it must have taken effect, because a client has read its value. Value
    // `a` was visible before the write of `b` began, so `b` must be the newer value.
    let seen = script()
        .call("w", (0, 99), Create(text("a")), None)
        .call("s", (5, 8), Get, value("a"))
        .call("x", (10, 19), Update(text("b")), Done)
        .call("r", (30, 31), Get, value("b"))
        .call("r", (32, 33), Get, value("a"));
    wrong(seen, "older than what began at 0.010000s");
}

#[test]
fn absence_needs_a_deletion_that_may_have_come_later() {
    let gone = written("a", "b").call("r", (30, 31), Get, value("b"));
    let deleted = |times, output: Option<RegisterOutput>| {
        let gone = written("a", "b").call("r", (30, 31), Get, value("b"));
        gone.call("x", times, Delete, output).call("r", (60, 61), Get, NotFound)
    };
    wrong(gone.call("r", (60, 61), Get, NotFound), "no client can have deleted it");
    fine(deleted((40, 50), Some(Done)));
    fine(deleted((40, 50), None));
    fine(deleted((1, 22), Some(Done)));
    wrong(deleted((40, 50), Some(NotDone)), "no client can have deleted it");
    wrong(deleted((1, 12), Some(Done)), "no client can have deleted it");
    fine(script().call("r", (0, 1), Get, NotFound).call("r", (2, 3), Delete, NotFound));
    let update = written("a", "b").call("w", (40, 41), Update(text("c")), NotFound);
    wrong(update, "after it wrote b itself: its own writes");
}

#[test]
fn what_was_deleted_does_not_come_back() {
    let deleted = || written("a", "b").call("x", (40, 50), Delete, Done);
    wrong(deleted().call("x", (60, 61), Get, value("b")), "after it deleted it itself");
    let seen = written("a", "b").call("r", (30, 31), Get, value("b"));
    let seen = seen.call("x", (40, 50), Delete, Done).call("r", (60, 61), Get, NotFound);
    wrong(seen.call("r", (62, 63), Get, value("b")), "after it saw that it was deleted");
    // Client `r` has not observed the deletion, so it is still allowed to read the deleted value.
    fine(deleted().call("r", (60, 61), Get, value("b")));
}

#[test]
fn a_writer_reads_its_write_or_a_later_one() {
    fine(written("a", "b").call("w", (30, 31), Get, value("b")));
    let later = written("a", "b").call("x", (30, 90), Update(text("c")), None);
    fine(later.call("w", (40, 41), Get, value("c")));
    wrong(written("a", "b").call("w", (30, 31), Get, value("a")), "after it wrote b itself");
    // An unacknowledged update might not have taken effect, so the checker allows the writer to
    // read the old value afterwards.
    let open = script()
        .call("w", (0, 9), Create(text("a")), Done)
        .call("w", (20, 29), Update(text("b")), None)
        .call("w", (30, 31), Get, value("a"));
    fine(open);
}

#[test]
fn a_call_is_held_to_what_was_known_when_it_began() {
    let overlapping =
        written("a", "b").call("r", (30, 35), Get, value("b")).call("r", (30, 40), Get, value("a"));
    fine(overlapping);
}

fn queued() -> Script {
    script().queue("w", (0, 9), Enqueue(text("a")), QueueOutput::Done).queue(
        "w",
        (10, 19),
        Enqueue(text("b")),
        QueueOutput::Done,
    )
}

#[test]
fn queue_items_go_one_way() {
    let shown = |words: &[&str]| {
        words.iter().zip((20..).step_by(5)).fold(queued(), |script, (words, at)| {
            script.queue("r", (at, at + 1), List, items(words))
        })
    };
    fine(shown(&["a b", "a* b", "a* b", "b", "b*", ""]));
    wrong(shown(&["a* b", "a b"]), "as waiting, which is handed out, after it saw it handed out");
    wrong(shown(&["a b", "b", "a b"]), "as waiting, which is gone, after it saw that it was gone");
    wrong(shown(&["a b", "b", "a* b"]), "as handed out, which is gone");
    // The per-client checker only requires a queue listing to include the downlinks that the client
    // already knows about. Here, the first response to client `r` omits downlink `a`. The checker
    // allows the omission, because client `r` neither enqueued downlink `a` nor saw it earlier.
    fine(shown(&["b", "a b"]));
}

#[test]
fn queue_phantoms_and_doubles_are_caught() {
    wrong(queued().queue("r", (20, 21), List, items("a b c")), "which no client queued");
    wrong(queued().queue("r", (20, 21), List, items("a b a")), "a of queue of 1 twice");
    wrong(queued().queue("x", (20, 29), Cancel(text("c")), QueueOutput::Done), "no client queued");
    let refused = script().queue("w", (0, 9), Enqueue(text("a")), QueueOutput::NotDone);
    wrong(refused.queue("r", (20, 21), List, items("a")), "which was refused");
}

#[test]
fn a_writer_knows_what_it_did_to_a_queue() {
    let cancelled = || queued().queue("w", (20, 29), Cancel(text("a")), QueueOutput::Done);
    fine(cancelled().queue("w", (30, 31), List, items("b")));
    wrong(cancelled().queue("w", (30, 31), List, items("a b")), "after it cancelled it itself");
    let flushed = || queued().queue("w", (20, 29), Flush, QueueOutput::Done);
    fine(flushed().queue("w", (30, 31), List, items("a* b*")));
    wrong(flushed().queue("w", (30, 31), List, items("b")), "after it flushed the queue itself");
    let late = queued().queue("w", (20, 29), Cancel(text("a")), QueueOutput::AlreadyHandedOut);
    wrong(late.queue("w", (30, 31), List, items("a b")), "after it saw it handed out");
}

#[test]
fn the_queue_of_a_silent_device_loses_nothing_by_itself() {
    let listed = |script: Script| script.queue("w", (30, 31), List, items("b")).judge(false);
    one(&listed(queued()), "nothing can have removed it, after it queued it itself");
    let asked =
        |output: Option<QueueOutput>| queued().queue("x", (20, 29), Cancel(text("a")), output);
    assert_eq!(listed(asked(Some(QueueOutput::Done))), Vec::<String>::new());
    assert_eq!(listed(asked(None)), Vec::<String>::new());
    one(&listed(asked(Some(QueueOutput::NotDone))), "nothing can have removed it");
    let flushed = queued().queue("x", (1, 29), Flush, None);
    assert_eq!(listed(flushed), Vec::<String>::new());
    let before = script().queue("x", (0, 1), Flush, QueueOutput::Done);
    let before = before.queue("w", (5, 9), Enqueue(text("a")), QueueOutput::Done);
    one(&before.queue("w", (30, 31), List, items("")).judge(false), "nothing can have removed it");
}

fn opened(after: Option<u64>) -> ClientFact {
    ClientFact::FeedOpened { client: text("c"), feed: text("events"), after }
}

fn shown(cursor: u64, value: &str) -> ClientFact {
    let (client, feed, key) = (text("c"), text("events"), text("device 1"));
    ClientFact::Shown { client, feed, cursor: Some(cursor), key, value: text(value) }
}

fn fed(facts: impl IntoIterator<Item = ClientFact>) -> Vec<String> {
    let mut oracle = ClientOracle::new(true);
    let sent = |value: &str| ClientFact::Sent { key: text("device 1"), value: text(value) };
    let all = [sent("x"), sent("y")].into_iter().chain(facts);
    all.flat_map(|fact| oracle.observe(&fact)).collect()
}

#[test]
fn a_feed_goes_forward_within_a_connection_and_may_repeat_after_one() {
    let twice = [opened(Some(3)), shown(4, "x"), shown(9, "y"), opened(Some(4)), shown(9, "y")];
    assert_eq!(fed(twice), Vec::<String>::new());
    one(&fed([opened(None), shown(4, "x"), shown(4, "x")]), "events shows c 4 after 4");
    one(&fed([opened(None), shown(4, "x"), shown(3, "y")]), "events shows c 3 after 4");
    one(&fed([opened(Some(4)), shown(4, "x")]), "events shows c 4 after 4");
    one(&fed([opened(None), shown(4, "z")]), "z of device 1, which was never sent");
}
