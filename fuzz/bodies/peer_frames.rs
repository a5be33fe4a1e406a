//! Fuzzes the decoding of messages that one cluster node receives from another. Some messages
//! arrive before the peer has proved that it knows the cluster's shared secret (the cookie). After
//! a successful handshake, all messages arrive over the encrypted channel. A faulty node, or an
//! attacker who has stolen the shared secret, can send arbitrary data over the encrypted channel.
//!
//! The first input byte selects the message type, and the remaining bytes are decoded as that type.
//! Every decoded message must survive an encode/decode round trip unchanged. A peer that does not
//! know the cluster's shared secret must receive no response. A message of the history is also
//! given to a store, which must not stop.

use cluster::bootstrap::{Hello, Message};
use host::peer::fuzzing::{self, Part};
use minicbor::{Decode, Encode};

const PARTS: [Part; 6] =
    [Part::Frame, Part::Hello, Part::Greeting, Part::Request, Part::Response, Part::Notification];
/// The first byte of a fuzz input selects the message type, and these constants name some of its
/// values. The values 0 to 5 select the message types that are sent over the encrypted channel. If
/// the first byte is 6 or 7, the remaining input is parsed as a message that nodes exchange to
/// create a cluster. A fuzz input that starts with the byte 8 (`HANDSHAKE`) is treated as a peer's
/// handshake data.
const BOOTSTRAP: u8 = 6;
const BOOTSTRAP_HELLO: u8 = 7;
const HANDSHAKE: u8 = 8;
const KINDS: u8 = 9;

/// Runs the fuzz target on one input.
pub fn run(data: &[u8]) {
    let [kind, rest @ ..] = data else { return };
    match kind % KINDS {
        BOOTSTRAP => {
            let Ok(message) = Message::from_bytes(rest) else { return };
            let again = Message::from_bytes(&message.to_bytes()).expect("our own bytes");
            assert_eq!(again, message);
        }
        BOOTSTRAP_HELLO => {
            let Ok(hello) = Hello::from_bytes(rest) else { return };
            let again = Hello::from_bytes(&hello.to_bytes()).expect("our own bytes");
            assert_eq!(again, hello);
        }
        HANDSHAKE => {
            let [piece, said @ ..] = rest else { return };
            let (answer, let_in) = fuzzing::feed_handshake(said, usize::from(*piece));
            assert!(answer.is_empty() && !let_in, "an answer without the cookie");
        }
        part => {
            let part = PARTS[usize::from(part)];
            let Some(written) = fuzzing::read(part, rest) else { return };
            let again = fuzzing::read(part, &written).expect("our own bytes");
            assert_eq!(again, written, "{part:?}");
        }
    }
}

/// Builds the contents of a corpus file: one byte that selects the message type, followed by the
/// bytes to decode.
fn file(kind: u8, rest: &[u8]) -> Vec<u8> {
    [&[kind], rest].concat()
}

fn cbor<T: Encode<()> + for<'b> Decode<'b, ()>>(value: &T) -> Vec<u8> {
    minicbor::to_vec(value).expect("writing to a vector cannot fail")
}

/// Returns a CBOR header that declares a length of `length` items or bytes. `head`: 0x9A for an
/// array, 0x5A for a byte string, 0x7A for a text string, or 0xBA for a map.
fn claim(head: u8, length: u32) -> Vec<u8> {
    [&[head], &length.to_be_bytes()[..]].concat()
}

/// Returns the encoded `Hello` message of a node that does not belong to a cluster.
fn hello() -> Vec<u8> {
    let strange = ("n2@h", "h:6369");
    let mut bytes = vec![0x8B, 0x82, 1, 1, 0xF6, 0xF6, 3];
    bytes.extend(cbor(&strange.0.to_owned()));
    bytes.extend(cbor(&strange.1.to_owned()));
    bytes.extend([2, 0xF6, 0, 0, 0xF4]);
    bytes
}

/// Returns corpus files containing a valid message of each kind, plus malformed messages that a
/// hostile peer might send. The malformed messages are truncated, declare impossible lengths, are
/// nested too deeply, or have wrong tags.
pub fn files() -> impl Iterator<Item = (String, Vec<u8>)> {
    let sealed = |length: u16| [&length.to_be_bytes()[..], &[0xA7; 80]].concat();
    let whole = hello();
    let mut files = vec![
        ("nothing", vec![]),
        ("frame_ask", file(0, b"\0\0\0\0\0\0\0\0\x07\x82\0\x80")),
        ("frame_short", file(0, &[0; 8])),
        ("frame_of_no_kind", file(0, &[9; 9])),
        ("hello", file(1, &whole)),
        ("hello_cut", file(1, &whole[..whole.len() / 2])),
        ("hello_of_a_newer_version", file(1, &[&[0x8D], &whole[1..], &[0, 0x80]].concat())),
        ("greeting_refused", file(2, b"\x82\x02\x81\x63no.")),
        ("greeting_removed", file(2, &[0x82, 1, 0x81, 3])),
        ("answer_lags_endless", file(4, &[&[0x82, 10, 0x81][..], &claim(0xBA, u32::MAX)].concat())),
        (
            "answer_index",
            file(4, &[0x82, 6, 0x81, 0x1B, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF]),
        ),
        ("answer_rows", file(4, &[0x82, 8, 0x81, 0x81, 0x82, 1, 0x41, 0])),
        ("tell_node", file(5, &[0x82, 0, 0x81, 0x41, 7])),
        ("tell_founding", file(5, &[0x82, 1, 0x81, 0x42, 0x82, 0])),
        ("founding_ask", file(BOOTSTRAP, &Message::Query.to_bytes())),
        ("founding_deep", file(BOOTSTRAP, &[0x82; 3_000])),
        (
            "founding_endless",
            file(BOOTSTRAP, &[&[0x82, 6, 0x81, 0x83, 0x40][..], &claim(0x9A, u32::MAX)].concat()),
        ),
        ("door_wrong_cookie", file(HANDSHAKE, &[&[255][..], &sealed(48)].concat())),
        ("door_byte_by_byte", file(HANDSHAKE, &[&[1][..], &sealed(48)].concat())),
        ("door_other_length", file(HANDSHAKE, &[&[255][..], &sealed(49)].concat())),
        ("door_longest", file(HANDSHAKE, &[&[255][..], &sealed(u16::MAX)].concat())),
        ("door_cut", file(HANDSHAKE, &[255, 0, 48, 1])),
    ];
    files.extend(ask_files());
    files.extend(bootstrap_files());
    files.into_iter().map(|(name, bytes)| (name.to_owned(), bytes)).chain(history_files())
}

/// Returns corpus files with what the history's stores of two members tell each other.
fn history_files() -> impl Iterator<Item = (String, Vec<u8>)> {
    let numbered = fuzzing::history_messages().into_iter().enumerate();
    numbered.map(|(number, bytes)| (format!("tell_history_{number:02}"), file(5, &bytes)))
}

/// Returns corpus files containing requests that a node sends over the encrypted channel.
fn ask_files() -> Vec<(&'static str, Vec<u8>)> {
    let ballot = [0x83, 5, 1, 0xF5];
    let position = [0x83, 5, 1, 9];
    let append = [&[0x82, 1, 0x81, 0x84], &ballot[..], &position, &position].concat();
    vec![
        ("ask_alive", file(3, &[0x82, 0, 0x80])),
        ("ask_vote", file(3, &[&[0x82, 2, 0x81, 0x83], &ballot[..], &position, &[0xF4]].concat())),
        ("ask_append", file(3, &[&append[..], &[0x81, 0x45, 1, 0x82, 5, 0x82, 0]].concat())),
        ("ask_append_endless", file(3, &[&append[..], &claim(0x9A, u32::MAX)].concat())),
        ("ask_forward_endless", file(3, &[&[0x82, 8, 0x81][..], &claim(0x9A, u32::MAX)].concat())),
        (
            "ask_piece_endless",
            file(3, &[&[0x82, 6, 0x83, 1, 1][..], &claim(0x5A, u32::MAX)].concat()),
        ),
        ("ask_admit", file(3, &[&[0x82, 10, 0x81, 0x50][..], &[5; 16]].concat())),
        ("ask_invite_endless", file(3, &[&[0x82, 12, 0x81][..], &claim(0x7A, u32::MAX)].concat())),
        ("ask_of_no_number", file(3, &[0x82, 0x18, 99, 0x80])),
        ("ask_deep", file(3, &[0x81; 3_000])),
        ("ask_tags", file(3, &[0xC1; 3_000])),
    ]
}

/// Returns corpus files containing valid examples of the messages that nodes exchange to create a
/// new cluster.
fn bootstrap_files() -> Vec<(&'static str, Vec<u8>)> {
    use cluster::bootstrap::{Ballot, BootstrapRecord, Vote, Voter};
    use cluster::identity::NodeKey;
    let ballot = Ballot { round: 3, by: NodeKey([2; 32]) };
    let voter = |raft_id: u8| Voter {
        raft_id: raft_id.into(),
        key: NodeKey([raft_id; 32]),
        name: format!("n{raft_id}@h"),
        address: format!("h{raft_id}:6369"),
    };
    let voters = vec![voter(1), voter(2), voter(3)];
    let record = BootstrapRecord { cluster_id: [9; 16], voters, sealed_key: vec![4; 72] };
    let vote = Vote { ballot, record: record.clone() };
    let hello = Hello {
        name: "n1@h".into(),
        address: "h:6369".into(),
        seeds: [1; 32],
        cluster: Some([9; 16]),
    };
    let promise = Message::Promise { ballot, accepted: Some(vote.clone()) };
    let elsewhere = Message::ClusterExists { cluster_id: [9; 16], address: "h:6369".into() };
    vec![
        ("founding_promise", file(BOOTSTRAP, &promise.to_bytes())),
        ("founding_accept", file(BOOTSTRAP, &Message::Accept { vote }.to_bytes())),
        ("founding_decided", file(BOOTSTRAP, &Message::Decided { record }.to_bytes())),
        ("founding_elsewhere", file(BOOTSTRAP, &elsewhere.to_bytes())),
        ("founding_hello", file(BOOTSTRAP_HELLO, &hello.to_bytes())),
    ]
}
