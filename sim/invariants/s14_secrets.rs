//! S14, secrets: no key, password or cluster cookie leaves a node unencrypted.
//!
//! The checker knows every secret in the simulation, such as the device keys, and scans the nodes'
//! output for them. The scanner searches datagrams, TCP streams, disk writes, log lines and panic
//! messages for leaked secrets. The scanner finds a secret as raw bytes, in hexadecimal and in
//! base64. The scanner recognizes secrets in both standard and URL-safe base64. A secret is
//! detected even if it was base64-encoded as part of a longer message, at any byte offset. Keys and
//! EUIs are easily written in the wrong byte order, so the scanner also searches for each secret
//! with its bytes reversed.
//!
//! Secrets legitimately appear in two places: in API responses, and in the password that an MQTT
//! client sends. API responses and MQTT client passwords are therefore exempt from the leak check.
//!
//! Source: CWE-312, CWE-319, CWE-532.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};

use super::Violation;

/// The block size, in bytes, that the scanner uses when it searches data for leaked secrets. The
/// scanner keeps a table of eight-byte substrings taken from all known secrets. When eight bytes of
/// a node's output match part of a secret, the scanner checks whether the whole secret is there.
const WINDOW: usize = 8;
/// The length in bytes of the shortest search pattern. The scanner ignores search patterns that are
/// shorter than this minimum. The scanner splits its input into consecutive blocks of [`WINDOW`]
/// bytes and looks up each block separately. A leaked secret is therefore found only if it covers
/// at least one whole block. With 8-byte blocks, 15 bytes is the shortest length that covers a
/// whole block wherever the secret starts.
const FORM_LEN_MIN: usize = 2 * WINDOW - 1;
/// Maximum length of a secret in bytes: a key of 256 bits.
const SECRET_LEN_MAX: usize = 32;
/// The scanner receives data in chunks, and remembers this many bytes from the end of each chunk.
/// The scanner prepends these bytes to the next chunk, so that it also finds a secret that is split
/// across two chunks. The longest encoded secret is 64 hex digits. If a 64-byte string is split
/// across two chunks, at most 63 of its bytes are in the first chunk.
const TAIL_LEN: usize = 2 * SECRET_LEN_MAX - 1;
/// The leak scanner checks a bitmap first, to avoid most lookups in its table of substrings. The
/// bitmap has at least this many bits per table entry. With fewer bits, hash collisions would cause
/// too many unnecessary table lookups.
const BITS_PER_WINDOW: usize = 16;
/// The maximum number of output streams, such as TCP connections, that the leak scanner tracks at
/// once. For each output stream, the leak scanner remembers the last few bytes, in case a secret is
/// split across two writes. When this limit is reached, the scanner stops tracking one stream to
/// make room for the next.
const TAILS_MAX: usize = 4_096;

/// One encoded form of a secret, for example its hexadecimal text.
#[derive(Debug)]
struct Encoding {
    secret: String,
    name: &'static str,
    bytes: Vec<u8>,
}

/// Searches for unencrypted secrets in the data that leaves a node (invariant S14).
///
/// The scanner splits the data into eight-byte blocks, and looks up each block in a table of
/// substrings of all known secrets. However a leaked secret is aligned, it fills at least one whole
/// block if it is at least `FORM_LEN_MIN` bytes long. A small Bloom filter rules out most blocks of
/// data before the slower table lookup. Adding a secret is cheap, because it creates fewer than a
/// hundred table entries. A string-matching automaton would be slower than this table, because it
/// would have to be rebuilt for every new secret. A single simulation adds thousands of session
/// keys as secrets.
#[derive(Debug)]
pub struct Secrets {
    forms: Vec<Encoding>,
    /// A lookup table of eight-byte substrings of the known secrets. A leaked secret can start at
    /// any position within an eight-byte block of scanned data. To match every alignment, the table
    /// holds the eight-byte substrings at offsets 0 to 7 of each encoded secret. Each entry holds a
    /// substring, the secret's index in `self.forms`, and the substring's offset within the secret.
    windows: BTreeSet<(u64, usize, usize)>,
    /// A Bloom filter that avoids most lookups in `self.windows`. The filter uses a single hash
    /// function, so each substring of a secret sets one bit.
    bitmap: Vec<u64>,
    tails: BTreeMap<(String, String), Vec<u8>>,
    /// The leaked secrets that have already been reported. Each entry holds the index of the search
    /// pattern that matched, and the location of the leak. For example, the location "n1 disk"
    /// means the disk of node n1.
    reported: BTreeSet<(usize, String)>,
    known: BTreeSet<Vec<u8>>,
    scanned: u64,
}

impl Default for Secrets {
    fn default() -> Self {
        Self {
            forms: Vec::new(),
            windows: BTreeSet::new(),
            bitmap: vec![0; 64],
            tails: BTreeMap::new(),
            reported: BTreeSet::new(),
            known: BTreeSet::new(),
            scanned: 0,
        }
    }
}

impl Secrets {
    /// Adds a secret to the set that the scanner searches for. The scanner searches for the secret
    /// in several encodings, but skips encodings that are shorter than 15 bytes. If a secret is
    /// longer than 32 bytes, the scanner searches only for its first 32 bytes.
    ///
    /// * `name`: the name that identifies the secret in violation reports.
    pub fn guard(&mut self, name: &str, secret: &[u8]) {
        let secret = &secret[..secret.len().min(SECRET_LEN_MAX)];
        if !self.known.insert(secret.to_vec()) {
            return;
        }
        for (form, bytes) in forms_of(secret) {
            if bytes.len() >= FORM_LEN_MIN {
                self.add(Encoding { secret: name.to_owned(), name: form, bytes });
            }
        }
    }

    fn add(&mut self, form: Encoding) {
        let number = self.forms.len();
        let fresh: Vec<u64> = form.bytes.windows(WINDOW).take(WINDOW).map(word).collect();
        let places = (0..).zip(&fresh).map(|(place, window)| (*window, number, place));
        self.windows.extend(places);
        self.forms.push(form);
        if self.windows.len() * BITS_PER_WINDOW > self.bitmap.len() * 64 {
            self.bitmap = vec![0; self.bitmap.len() * 4];
            let all: Vec<u64> = self.windows.iter().map(|(window, ..)| *window).collect();
            self.mark(&all);
        } else {
            self.mark(&fresh);
        }
    }

    fn mark(&mut self, windows: &[u64]) {
        for window in windows {
            let bit = self.bit(*window);
            self.bitmap[bit / 64] |= 1 << (bit % 64);
        }
    }

    /// Scans a chunk of a node's output for all known secrets.
    ///
    /// * `whose`: the name of the node that produced the output.
    /// * `channel`: the destination of the bytes, for example "datagram", "stream 17", "disk" or
    ///   "log". A secret is detected even if it is split across two consecutive chunks that one
    ///   node sends to the same destination.
    pub fn look(
        &mut self,
        at: Duration,
        whose: &str,
        channel: &str,
        bytes: &[u8],
    ) -> Vec<Violation> {
        self.scanned += bytes.len() as u64;
        let key = (whose.to_owned(), channel.to_owned());
        let mut tail = self.tails.remove(&key).unwrap_or_default();
        tail.extend(&bytes[..bytes.len().min(TAIL_LEN)]);
        let found: BTreeSet<usize> = self.find(&tail).chain(self.find(bytes)).collect();
        if bytes.len() >= TAIL_LEN {
            tail.clear();
            tail.extend(&bytes[bytes.len() - TAIL_LEN..]);
        } else {
            tail.drain(..tail.len().saturating_sub(TAIL_LEN));
        }
        if self.tails.len() >= TAILS_MAX {
            self.tails.pop_first();
        }
        self.tails.insert(key, tail);
        let mut violations = Vec::new();
        for form in found {
            if self.reported.insert((form, format!("{whose} {channel}"))) {
                let Encoding { secret, name, .. } = &self.forms[form];
                let text = format!("{secret}, {name}, in clear: {whose}, {channel}");
                violations.push(Violation { invariant: "S14", at, text });
            }
        }
        violations
    }

    /// Returns a summary with the number of scanned bytes and the number of known secrets.
    pub fn closing(&self) -> String {
        let (forms, kib) = (self.forms.len(), self.scanned >> 10);
        format!("{kib} KiB scanned for {} secrets in {forms} forms", self.known.len())
    }

    fn find<'a>(&'a self, bytes: &'a [u8]) -> impl Iterator<Item = usize> + 'a {
        let windows = (0..).step_by(WINDOW).zip(bytes.as_chunks::<WINDOW>().0);
        let candidates = windows.filter_map(|(at, window)| {
            let window = word(window);
            let bit = self.bit(window);
            (self.bitmap[bit / 64] >> (bit % 64) & 1 == 1).then_some((at, window))
        });
        candidates.flat_map(move |(at, window): (usize, u64)| {
            let same = self.windows.range((window, 0, 0)..=(window, usize::MAX, usize::MAX));
            same.filter_map(move |&(_, form, place)| {
                let whole = &self.forms[form].bytes;
                let start = at.checked_sub(place)?;
                let there = bytes.get(start..start + whole.len())?;
                (there == whole).then_some(form)
            })
        })
    }

    /// Hashes eight bytes of data to a bit index in the bitmap.
    fn bit(&self, window: u64) -> usize {
        // Fibonacci hashing: multiply by a constant and keep the upper bits, which depend on all
        // bits of the input.
        let hash = window.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
        // The bitmap's length is a power of two, so a bit mask can replace the modulo operation.
        // With the `%` operator, the scanner would spend most of its time on integer division.
        usize::try_from(hash).unwrap_or(0) & (self.bitmap.len() * 64 - 1)
    }
}

fn word(window: &[u8]) -> u64 {
    window.try_into().map_or(0, u64::from_le_bytes)
}

/// Returns all encoded forms of a secret: raw, reversed, hexadecimal and base64.
fn forms_of(secret: &[u8]) -> Vec<(&'static str, Vec<u8>)> {
    let reversed: Vec<u8> = secret.iter().rev().copied().collect();
    let mut forms = vec![("as it is", secret.to_vec()), ("reversed", reversed.clone())];
    for (name, bytes) in [("in hexadecimal", secret), ("reversed in hexadecimal", &reversed[..])] {
        let lower: String = hex::encode(bytes);
        forms.push((name, lower.to_uppercase().into_bytes()));
        forms.push((name, lower.into_bytes()));
    }
    for before in 0..3 {
        // Base64 encodes bytes in groups of three, so the encoding of an embedded secret depends on
        // the secret's offset modulo 3. One base64 character can mix bits from two adjacent bytes.
        // If a secret is part of a longer message, its first and last base64 characters can
        // therefore depend on the surrounding bytes. Leave those characters out of the search
        // pattern, because the rest of the message is unknown.
        let mut shifted = vec![0; before];
        shifted.extend(secret);
        let (first, last) = ((before * 8).div_ceil(6), shifted.len() * 8 / 6);
        for engine in [&STANDARD_NO_PAD, &URL_SAFE_NO_PAD] {
            let text = engine.encode(&shifted).into_bytes();
            forms.push(("in base64", text[first..last].to_vec()));
        }
    }
    forms.sort();
    forms.dedup_by(|a, b| a.1 == b.1);
    forms
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::{STANDARD, URL_SAFE};

    use super::*;

    /// This test key produces characters that differ between standard and URL-safe base64.
    const KEY: [u8; 16] =
        [0xFB, 0xEF, 0xBE, 0xFF, 0xFE, 5, 6, 7, 8, 9, 10, 11, 12, 0xFB, 0xFF, 0xFE];

    fn guarding() -> Secrets {
        let mut secrets = Secrets::default();
        secrets.guard("the key", &KEY);
        secrets
    }

    fn found(secrets: &mut Secrets, channel: &str, bytes: &[u8]) -> usize {
        secrets.look(Duration::ZERO, "n1", channel, bytes).len()
    }

    #[test]
    fn every_form_is_found_wherever_it_lies() {
        let reversed: Vec<u8> = KEY.iter().rev().copied().collect();
        let hex: String = hex::encode(KEY);
        let mut forms = vec![KEY.to_vec(), reversed, hex.to_uppercase().into(), hex.into()];
        for before in 0..3 {
            let message = [&vec![b'x'; before][..], &KEY, b"and more"].concat();
            forms.push(STANDARD.encode(&message).into());
            forms.push(URL_SAFE.encode(&message).into());
        }
        for form in forms {
            for place in 0..40 {
                let message = [&vec![b'.'; place][..], &form, b"...."].concat();
                let seen = found(&mut guarding(), "datagram", &message);
                assert!(seen >= 1, "{place} bytes before {form:02x?}");
            }
        }
    }

    #[test]
    fn it_is_found_across_chunks_of_one_channel_and_not_across_channels() {
        for cut in 1..KEY.len() {
            let mut secrets = guarding();
            assert_eq!(found(&mut secrets, "stream 1", &KEY[..cut]), 0);
            assert_eq!(found(&mut secrets, "stream 2", &KEY[cut..]), 0, "another stream");
            assert_eq!(found(&mut secrets, "stream 1", &KEY[cut..]), 1, "cut at {cut}");
        }
        let mut secrets = guarding();
        let drops: usize = KEY.iter().map(|byte| found(&mut secrets, "stream 1", &[*byte])).sum();
        assert_eq!(drops, 1, "byte by byte");
    }

    #[test]
    fn what_is_no_secret_passes_and_a_leak_is_reported_once() {
        let mut secrets = guarding();
        let mut almost = KEY;
        almost[15] ^= 1;
        assert_eq!(found(&mut secrets, "disk", &almost), 0);
        assert_eq!(found(&mut secrets, "disk", &[0; 4_096]), 0);
        assert_eq!(found(&mut secrets, "disk", &KEY), 1);
        assert_eq!(found(&mut secrets, "disk", &KEY), 0);
        assert_eq!(found(&mut secrets, "log", &KEY), 1, "on another channel it is news");
    }

    #[test]
    fn thousands_of_secrets_are_all_guarded() {
        let mut secrets = Secrets::default();
        let mixed = |n: u64| n.wrapping_mul(0x9E37_79B9_7F4A_7C15).to_le_bytes();
        let key = |n: u64| [mixed(n), n.to_be_bytes()].concat();
        (1..2_000).for_each(|n| secrets.guard(&format!("key {n}"), &key(n)));
        for n in 1..2_000 {
            let text = secrets.look(Duration::ZERO, "n1", "datagram", &key(n));
            assert!(text.iter().any(|one| one.text.starts_with(&format!("key {n},"))), "key {n}");
        }
    }
}
