//! Creates the malformed datagrams of an attack. The attacker builds a pool of datagrams when the
//! attack begins, and sends each datagram many times.

use std::fmt::Write as _;

use bytes::Bytes;
use gateway::semtech::{DATAGRAM_LEN_MAX, Header, Version, encode_pull_data};
use lorawan::GatewayEui;

use crate::rng::Rng;

/// How many random datagrams to generate for each type of malformed input, such as pure noise or
/// truncated JSON.
const EACH: u64 = 24;
/// Nesting depth of the JSON text in some malformed datagrams.
const DEPTH: usize = 12_000;
/// Controls how often the attacker sends a datagram of the maximum size. With a value of 200, one
/// in 200 datagrams has the maximum size. Large datagrams are rare, because they make the
/// simulation slow.
const LARGE_ONE_IN: u64 = 200;

/// Bogus JSON bodies that the attacker sends to test the nodes' parser. Each string either is
/// invalid JSON or contains values that no real gateway would send.
const NONSENSE: [&str; 28] = [
    "",
    "{",
    "null",
    "[]",
    "\"rxpk\"",
    "{}",
    "{\"rxpk\":{}}",
    "{\"rxpk\":[null,1,\"x\",{}]}",
    "{\"rxpk\":[],\"rxpk\":[]}",
    "{\"stat\":[]}",
    "{\"stat\":{\"rxnb\":-1,\"lati\":1e308,\"long\":-1e308,\"alti\":1e99}}",
    "{\"stat\":{\"time\":\"9999-99-99 99:99:99 GMT\"}}",
    "{\"rxpk\":[{\"tmst\":99999999999999999999}]}",
    "{\"rxpk\":[{\"tmst\":-1,\"freq\":1e400}]}",
    "{\"rxpk\":[{\"tmst\":1,\"freq\":NaN,\"data\":\"AA==\"}]}",
    "{\"rxpk\":[{\"tmst\":1,\"freq\":868.1,\"datr\":\"SF99BW999\",\"modu\":\"LORA\",\
     \"codr\":\"4/5\",\"rssi\":-30,\"lsnr\":9,\"size\":1,\"data\":\"AA==\"}]}",
    "{\"rxpk\":[{\"tmst\":1,\"freq\":1e308,\"datr\":\"SF7BW125\",\"modu\":\"LORA\",\
     \"codr\":\"4/5\",\"rssi\":-30,\"lsnr\":9,\"size\":1,\"data\":\"AA==\"}]}",
    "{\"rxpk\":[{\"tmst\":1,\"freq\":868.1,\"datr\":\"SF7BW125\",\"modu\":\"LORA\",\
     \"codr\":\"4/5\",\"rssi\":1e300,\"lsnr\":-1e300,\"size\":4294967295,\"data\":\"AA==\"}]}",
    "{\"rxpk\":[{\"tmst\":1,\"freq\":868.1,\"datr\":\"SF7BW125\",\"modu\":\"LORA\",\
     \"codr\":\"4/5\",\"rssi\":-30,\"lsnr\":9,\"size\":1,\"data\":\"A\"}]}",
    "{\"rxpk\":[{\"tmst\":1,\"freq\":868.1,\"datr\":\"SF7BW125\",\"modu\":\"LORA\",\
     \"codr\":\"4/5\",\"rssi\":-30,\"lsnr\":9,\"size\":1,\"data\":\"/w==\"}]}",
    "{\"rxpk\":[{\"tmst\":1,\"freq\":868.1,\"datr\":4294967296,\"modu\":\"FSK\",\
     \"rssi\":-30,\"size\":1,\"data\":\"AA==\"}]}",
    "{\"rxpk\":[{\"tmst\":1,\"tmms\":18446744073709551615,\"freq\":868.1,\"datr\":\"SF7BW125\",\
     \"modu\":\"LORA\",\"codr\":\"4/5\",\"rssi\":-30,\"lsnr\":9,\"size\":1,\"data\":\"gA==\"}]}",
    "{\"txpk_ack\":{\"error\":7}}",
    "{\"txpk_ack\":{\"warn\":\"TX_POWER\",\"value\":1e308}}",
    "\u{feff}{\"rxpk\":[]}",
    "{\"rxpk\":[]}\0\0\0",
    "{\"\\ud800\":1}",
    "{\"stat\":{\"time\":\"\u{202e}\u{1f4a5}\"}}",
];

/// A pool of malformed datagrams, from which the attacker selects at random.
pub(super) struct MalformedPool {
    small: Vec<Bytes>,
    large: Vec<Bytes>,
}

impl MalformedPool {
    /// Creates the pool of malformed datagrams.
    ///
    /// * `spoofed_eui`: the spoofed gateway EUI to put in the datagram headers.
    pub(super) fn new(rng: &mut Rng, spoofed_eui: GatewayEui) -> Self {
        let head = |kind: u8| {
            let mut head =
                encode_pull_data(Header { version: Version::V2, token: 7, gateway: spoofed_eui });
            head[3] = kind;
            head
        };
        let with = |kind: u8, body: &[u8]| Bytes::from([&head(kind)[..], body].concat());
        let mut small = Vec::new();
        for body in NONSENSE {
            // Create three datagrams from each JSON text: a PUSH_DATA, a PULL_DATA and a TX_ACK.
            small.extend([0, 2, 5].map(|kind| with(kind, body.as_bytes())));
        }
        for _ in 0..EACH {
            small.push(noise(rng, 12).into());
            small.push(noise(rng, 600).into());
            small.push(with(0, &noise(rng, 300)));
            small.push(with(5, &noise(rng, 100)));
            small.push(with(0, &cut_short(rng)));
            let mut odd = head(0);
            odd[0] = u8::try_from(rng.below(256)).unwrap_or(0);
            odd[3] = u8::try_from(rng.below(256)).unwrap_or(0);
            small.push(odd.into());
        }
        for eui in [0, 0xFF] {
            let mut nobody = head(0);
            nobody[4..].fill(eui);
            small.push(nobody.into());
        }
        small.push(with(0, many_frames().as_bytes()));
        for (open, close) in [("[", "]"), ("{\"a\":", "}"), ("{\"rxpk\":[", "]}")] {
            let deep = format!("{}1{}", open.repeat(DEPTH), close.repeat(DEPTH));
            small.push(with(0, &deep.as_bytes()[..deep.len().min(DATAGRAM_LEN_MAX - 12)]));
        }
        let room = DATAGRAM_LEN_MAX - 12;
        let filled = |byte: u8| with(0, &vec![byte; room]);
        let mut large = vec![filled(b' '), filled(b'['), filled(b'"'), filled(0xFF)];
        let mut random = vec![0; DATAGRAM_LEN_MAX];
        rng.fill(&mut random);
        large.push(random.into());
        Self { small, large }
    }

    /// Returns one of the malformed datagrams at random. Each call consumes exactly two numbers
    /// from the random number generator `rng`, regardless of the result.
    pub(super) fn pick(&self, rng: &mut Rng) -> Bytes {
        let large = rng.below(LARGE_ONE_IN) == 0;
        let pool = if large { &self.large } else { &self.small };
        pool[rng.index(pool.len())].clone()
    }
}

/// Returns fewer than `len_max` random bytes.
fn noise(rng: &mut Rng, len_max: u64) -> Vec<u8> {
    let len = usize::try_from(rng.below(len_max)).unwrap_or(0);
    let mut bytes = vec![0; len];
    rng.fill(&mut bytes);
    bytes
}

/// Returns a JSON text that is truncated at a random position.
fn cut_short(rng: &mut Rng) -> Vec<u8> {
    let whole = NONSENSE[15];
    let len = rng.index(whole.len());
    whole.as_bytes()[..len].to_vec()
}

/// Returns a PUSH_DATA body whose `rxpk` array has 2,000 invalid entries, far more than a node
/// accepts in one datagram.
fn many_frames() -> String {
    let mut body = String::from("{\"rxpk\":[");
    for number in 0..2_000 {
        let comma = if number == 0 { "" } else { "," };
        // Writing to a string never fails.
        let _ = write!(body, "{comma}{{\"tmst\":{number}}}");
    }
    body.push_str("]}");
    body
}
