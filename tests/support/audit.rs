//! Consistency checks for the tests that kill nodes. All copies of an event must be identical. Two
//! different downlinks to the same DevAddr must never use the same frame counter. A failed check
//! panics.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use lorawan::Frame;
use serde_json::Value;

fn digest(bytes: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    bytes.hash(&mut hasher);
    hasher.finish()
}

/// The content of each event. The map's key consists of the topic and the id of the event. Only
/// digests of the contents are kept, because a long run has half a million events.
#[derive(Debug, Default)]
pub struct Contents {
    seen: BTreeMap<(u64, String), u64>,
}

impl Contents {
    /// Records an event.
    ///
    /// * Returns whether the event is new. The result is false if the event has no id.
    /// * Panics if an earlier event with the same id had a different content.
    pub fn note(&mut self, topic: &str, body: &Value) -> bool {
        let Some(id) = body["deduplicationId"].as_str() else { return false };
        let content = digest(body.to_string());
        let before = self.seen.insert((digest(topic), id.to_owned()), content);
        let same = before.is_none_or(|before| before == content);
        assert!(same, "one id, two contents: {topic} {body}");
        before.is_none()
    }
}

/// All downlinks of a run. The map's key consists of the DevAddr and the frame counter.
#[derive(Debug, Default)]
pub struct DownlinkFCnts {
    seen: BTreeMap<(u32, u16), Vec<u8>>,
}

impl DownlinkFCnts {
    /// Records a downlink that a gateway received. Only data frames have a frame counter.
    ///
    /// * Panics if an earlier downlink with the same counter value had different bytes.
    pub fn note(&mut self, frame: &[u8]) {
        let Ok(Frame::Data(data)) = Frame::parse(frame) else { return };
        let number = (data.dev_addr.to_u32(), data.fcnt);
        let first = self.seen.entry(number).or_insert_with(|| frame.to_vec());
        let address = data.dev_addr;
        assert_eq!(first.as_slice(), frame, "number {} of {address} is used twice", data.fcnt);
    }

    /// Returns how many distinct pairs of DevAddr and frame counter have been recorded.
    pub fn len(&self) -> usize {
        self.seen.len()
    }

    /// Returns `true` if no downlinks have been recorded.
    pub fn is_empty(&self) -> bool {
        self.seen.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn frame(payload: &[u8]) -> Vec<u8> {
        let message = lorawan::DataMessage {
            direction: lorawan::Direction::Down,
            confirmed: false,
            dev_addr: lorawan::DevAddr::from_u32(1),
            fctrl: lorawan::FCtrl::default(),
            fcnt: 7,
            f_opts: &[],
            f_port: Some(1),
            payload,
        };
        let key = lorawan::Aes::new(&lorawan::Key::from_bytes([1; 16]));
        message.encode_1_0(&key, &key).unwrap()
    }

    #[test]
    fn a_repetition_is_no_event_and_no_f_cnt_of_its_own() {
        let mut contents = Contents::default();
        let event = json!({"deduplicationId": "a", "data": "x"});
        assert!(contents.note("t", &event));
        assert!(!contents.note("t", &event));
        assert!(contents.note("other", &event));
        assert!(!contents.note("t", &json!({"data": "x"})));
        let mut numbers = DownlinkFCnts::default();
        numbers.note(&frame(b"x"));
        numbers.note(&frame(b"x"));
        numbers.note(b"no frame");
        assert_eq!(numbers.len(), 1);
    }

    #[test]
    #[should_panic(expected = "one id, two contents")]
    fn an_id_with_two_contents_is_found() {
        let mut contents = Contents::default();
        contents.note("t", &json!({"deduplicationId": "a", "data": "x"}));
        contents.note("t", &json!({"deduplicationId": "a", "data": "y"}));
    }

    #[test]
    #[should_panic(expected = "is used twice")]
    fn an_f_cnt_with_two_byte_strings_is_found() {
        let mut numbers = DownlinkFCnts::default();
        numbers.note(&frame(b"x"));
        numbers.note(&frame(b"y"));
    }
}
