//! Checks the cluster cookie, the secret that all nodes of a cluster share.
//!
//! Any node that knows this shared secret can join the cluster. An attacker can record a handshake
//! and then guess the cookie offline. To defeat offline guessing, a node refuses to start with a
//! well-known or guessable cluster cookie. When a cluster cookie is rejected, the error message
//! names the command that generates a strong cookie. The one exception is a cookie that Erlang has
//! made: it is accepted with a warning, so that an existing `.erlang.cookie` keeps working.

/// Minimum entropy that a cluster cookie must have, in bits, as estimated by `strength_bits`.
pub const COOKIE_BITS_MIN: u32 = 128;
/// Maximum length of a cluster cookie, in bytes.
pub const COOKIE_LEN_MAX: usize = 1_024;

/// The warning about a cookie for which [`is_from_erlang`] holds.
pub const ERLANG_COOKIE_IS_WEAK: &str = "the cookie is weak: it looks like one that Erlang made, \
    and Erlang draws its 20 letters from at most 36 random bits";
/// The advice that goes with [`ERLANG_COOKIE_IS_WEAK`].
pub const ERLANG_COOKIE_ADVICE: &str =
    "when all nodes have joined, replace it with `tern cluster cookie rotate`";
/// Length of a cookie that Erlang makes (`create_cookie` in `lib/kernel/src/auth.erl` of the
/// erlang/otp repository).
const ERLANG_COOKIE_LEN: usize = 20;
/// Among 20 random letters, fewer than one is predictable on average. More than this many mean
/// that a person has typed a pattern.
const ERLANG_PREDICTABLE_MAX: usize = 5;

/// Well-known cluster cookies, in lowercase, taken from software defaults and tutorial examples.
const KNOWN: [&str; 30] = [
    "admin",
    "changeme",
    "changeit",
    "cluster",
    "cookie",
    "default",
    "ejabberd",
    "emqsecretcookie",
    "emqx",
    "emqxsecretcookie",
    "erlang",
    "erlangcookie",
    "lorawan",
    "lorawan-server",
    "monster",
    "monstercookie",
    "mycookie",
    "nocookie",
    "password",
    "public",
    "rabbitmq",
    "rabbitmqcookie",
    "secret",
    "secret123",
    "secret7",
    "secretcookie",
    "secure_random_string",
    "tern",
    "test",
    "vernemq",
];

/// The reasons why a cluster cookie can be rejected. Each error message tells the operator how to
/// fix the problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CookieError {
    /// The cluster cookie is empty.
    #[error("the cluster cookie is empty: make one with `tern cluster cookie new`")]
    Empty,
    /// The cluster cookie is a well-known default, such as `changeme`.
    #[error(
        "this cluster cookie is a published default that anybody would try first: make one with \
         `tern cluster cookie new` and give it to every node"
    )]
    Known,
    /// The cluster cookie contains a control character, such as a line break.
    #[error(
        "the cluster cookie has a control character (a line break?): it is one line of text; make \
         one with `tern cluster cookie new`"
    )]
    Control,
    /// The cluster cookie is longer than [`COOKIE_LEN_MAX`] bytes.
    #[error(
        "the cluster cookie has {0} bytes, at most {COOKIE_LEN_MAX} are taken: make one with \
         `tern cluster cookie new`"
    )]
    TooLong(usize),
    /// The cluster cookie is too easy to guess.
    #[error(
        "the cluster cookie is worth about {bits} bits, {COOKIE_BITS_MIN} are needed: make one \
         with `tern cluster cookie new` and give it to every node"
    )]
    Weak {
        /// Estimated entropy of the cluster cookie, in bits.
        bits: u32,
    },
}

/// Checks whether `text` is acceptable as the cluster cookie, the secret that the nodes share.
///
/// Text that contains a line break is rejected. If the cookie was read from a file, the caller must
/// first strip the trailing newline.
pub fn check_cookie(text: &str) -> Result<(), CookieError> {
    if text.trim().is_empty() {
        return Err(CookieError::Empty);
    }
    if text.len() > COOKIE_LEN_MAX {
        return Err(CookieError::TooLong(text.len()));
    }
    if text.chars().any(char::is_control) {
        return Err(CookieError::Control);
    }
    if KNOWN.contains(&text.trim().to_lowercase().as_str()) {
        return Err(CookieError::Known);
    }
    match strength_bits(text) {
        bits if bits < COOKIE_BITS_MIN => Err(CookieError::Weak { bits }),
        _ => Ok(()),
    }
}

/// Checks a cookie that a node is given to start with. Unlike [`check_cookie`], which guards the
/// new cookie of a rotation, this also accepts a cookie that Erlang has made.
pub fn check_given_cookie(text: &str) -> Result<(), CookieError> {
    if is_from_erlang(text) { Ok(()) } else { check_cookie(text) }
}

/// Whether `text` has the form of a cookie that Erlang has made: 20 capital letters without a
/// pattern.
pub fn is_from_erlang(text: &str) -> bool {
    if text.len() != ERLANG_COOKIE_LEN || !text.bytes().all(|byte| byte.is_ascii_uppercase()) {
        return false;
    }
    let chars: Vec<char> = text.chars().collect();
    (0..chars.len()).filter(|at| is_predictable(&chars, *at)).count() <= ERLANG_PREDICTABLE_MAX
}

/// Generates a cluster cookie of 64 hexadecimal digits from 32 random bytes.
pub fn cookie_from_random(random: [u8; 32]) -> String {
    hex::encode(random)
}

/// Estimates how hard a text is to guess, in bits of entropy.
///
/// A character that is picked at random from an alphabet of N characters has log2(N) bits of
/// entropy. The alphabet size depends on which kinds of character occur in the string. For example,
/// a text of digits and lowercase letters has an alphabet of 36 characters. Digits add 10 to the
/// alphabet size, lowercase letters 26, uppercase letters 26, and symbols 33. As an exception, the
/// alphabet size is 16 for a hexadecimal string that contains digits and letters of a single case,
/// such as `3fa9`. Predictable characters contribute less to the entropy estimate:
/// * Words are easier to guess than random letters. The first letter of a word is scored like a
///   random character, but each later letter adds only 2 bits of entropy. A word is defined as four
///   or more consecutive letters in the style `word`, `Word` or `WORD`. For example, a four-letter
///   word has about 11 bits of entropy: 5 for the first letter and 2 for each of the other three.
///   For comparison, a word picked at random from a list of 2,048 has 11 bits of entropy. The
///   function does not look for words in hexadecimal strings.
/// * Separators (`-`, `_`, `:`, space) add no entropy.
/// * A character adds no entropy if it completes a three-character sequence that has already
///   occurred in the string. For example, the last character of `x7q-x7q` adds no entropy, because
///   it completes a repetition of `x7q`.
/// * In a predictable sequence such as `111` or `abc`, only the first two characters add entropy.
pub fn strength_bits(text: &str) -> u32 {
    let chars: Vec<char> = text.chars().collect();
    let alphabet = alphabet_bits(&chars);
    let in_word = if alphabet == 4.0 { vec![false; chars.len()] } else { word_letters(&chars) };
    let worth = |at: usize| match (is_predictable(&chars, at), in_word[at]) {
        (true, _) => 0.0,
        (false, true) => 2.0_f64.min(alphabet),
        (false, false) => alphabet,
    };
    let bits: f64 = (0..chars.len()).map(worth).sum();
    // The cast to `u32` is safe: a cookie has at most 1,024 characters, each worth at most 7 bits,
    // so the sum is at most 7,168.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let whole = bits as u32;
    whole
}

fn is_separator(c: char) -> bool {
    matches!(c, '-' | '_' | ':' | ' ')
}

fn alphabet_bits(chars: &[char]) -> f64 {
    let has = |class: fn(&char) -> bool| chars.iter().any(class);
    let digits = has(char::is_ascii_digit);
    let small = has(char::is_ascii_lowercase);
    let capital = has(char::is_ascii_uppercase);
    let signs = has(|c| !c.is_ascii_alphanumeric() && !is_separator(*c));
    let is_hex = |c: &char| c.is_ascii_hexdigit() || is_separator(*c);
    let size = if digits && small != capital && chars.iter().all(is_hex) {
        16
    } else {
        10 * u32::from(digits)
            + 26 * u32::from(small)
            + 26 * u32::from(capital)
            + 33 * u32::from(signs)
    };
    f64::from(size.max(1)).log2()
}

/// Returns one flag per character. The flag is true for every letter of a word except the first. An
/// attacker can guess the rest of a word more easily than its first letter.
fn word_letters(chars: &[char]) -> Vec<bool> {
    let mut marks = vec![false; chars.len()];
    let mut start = 0;
    while start < chars.len() {
        let run = |from: usize, class: fn(&char) -> bool| {
            chars[from..].iter().take_while(|c| class(c)).count()
        };
        let capitals = run(start, char::is_ascii_uppercase);
        let len = match capitals {
            0 => run(start, char::is_ascii_lowercase),
            1 => 1 + run(start + 1, char::is_ascii_lowercase),
            _ => capitals,
        };
        if len >= 4 {
            marks[start + 1..start + len].fill(true);
        }
        // Two or three capital letters in a row do not count as a word, because the minimum word
        // length is four. However, the last of several capitals might begin a word, like the `W` in
        // `ABWord`. At the start of `ABWord`, for example, advance by only one character. Skipping
        // all three capitals would miss `Word`.
        start += if capitals > 1 && len < 4 { 1 } else { len.max(1) };
    }
    marks
}

fn is_predictable(chars: &[char], at: usize) -> bool {
    if is_separator(chars[at]) {
        return true;
    }
    let step = |at: usize| i64::from(u32::from(chars[at])) - i64::from(u32::from(chars[at - 1]));
    let steps = at >= 2 && step(at).abs() <= 1 && step(at) == step(at - 1);
    let seen = at >= 3 && {
        let three = &chars[at - 2..=at];
        chars[..at].windows(3).any(|earlier| earlier == three)
    };
    steps || seen
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Encodes bytes in base64 without padding, a format that other tools use for generated
    /// secrets.
    fn base64(bytes: &[u8]) -> String {
        const SIGNS: &[u8; 64] =
            b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
        let mut text = String::new();
        for group in bytes.chunks(3) {
            let mut word = [0_u8; 4];
            word[1..=group.len()].copy_from_slice(group);
            let word = u32::from_be_bytes(word);
            for position in 0..=group.len() {
                let index = (word >> (18 - 6 * position)) & 0x3F;
                text.push(char::from(SIGNS[index as usize]));
            }
        }
        text
    }

    proptest! {
        #[test]
        fn thirty_two_random_bytes_are_a_cookie(random: [u8; 32]) {
            let hex = cookie_from_random(random);
            prop_assert_eq!(check_cookie(&hex), Ok(()), "{}", hex);
            prop_assert_eq!(check_cookie(&hex.to_uppercase()), Ok(()));
            let text = base64(&random);
            prop_assert_eq!(check_cookie(&text), Ok(()), "{}", text);
        }

        #[test]
        fn a_cookie_of_erlang_starts_a_node_but_is_no_goal_of_a_rotation(text in "[A-Z]{20}") {
            prop_assert_eq!(check_given_cookie(&text), Ok(()), "{}", text);
            prop_assert!(check_cookie(&text).is_err());
        }

        #[test]
        fn any_text_is_judged(text: String) {
            let _ = check_cookie(&text);
        }
    }

    #[test]
    fn known_defaults_are_called_by_their_name() {
        let typed = ["emqsecretcookie", "EMQSecretCookie", "monster", " secret ", "cookie"];
        for text in typed.iter().chain(&KNOWN) {
            assert_eq!(check_cookie(text), Err(CookieError::Known), "{text:?}");
        }
    }

    #[test]
    fn guessable_cookies_are_refused() {
        let table = [
            "correct horse battery staple",
            "CorrectHorseBatteryStaple",
            "CORRECT-HORSE-BATTERY-STAPLE-2026!",
            "abcdefghijklmnopqrstuvwxyz0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ",
            "0000000000000000000000000000000000000000000000000000000000000000",
            "emqsecretcookieemqsecretcookieemqsecretcookieemqsecretcookie",
            "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef",
            "Tr0ub4dor&3",
            "AAAAAAAAAAAAAAAAAAAA",
            "ABCDEFGHIJKLMNOPQRST",
            "COOKIECOOKIECOOKIECO",
            "12345678901234567890123456789012345678901234567890",
            "äöüäöüäöüäöü",
            // Fifteen random bytes in hexadecimal: 120 bits of entropy, just short of the
            // required 128.
            "9f86d081884c7d659a2feaa0c55ad0",
        ];
        for text in table {
            let verdict = check_given_cookie(text);
            assert!(matches!(verdict, Err(CookieError::Weak { .. })), "{text:?}: {verdict:?}");
        }
    }

    #[test]
    fn what_is_no_line_of_text_is_refused() {
        assert_eq!(check_cookie(""), Err(CookieError::Empty));
        assert_eq!(check_cookie(" \n"), Err(CookieError::Empty));
        assert_eq!(check_cookie("a\nb"), Err(CookieError::Control));
        assert_eq!(check_cookie(&"x".repeat(1_025)), Err(CookieError::TooLong(1_025)));
    }

    #[test]
    fn every_refusal_says_what_to_do() {
        use CookieError::{Control, Empty, Known, TooLong, Weak};
        for error in [Empty, Known, Control, TooLong(2_000), Weak { bits: 12 }] {
            assert!(error.to_string().contains("`tern cluster cookie new`"), "{error}");
        }
    }
}
