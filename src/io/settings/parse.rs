//! Parsers for the text of one setting. An error says what is wrong with the text; the caller adds
//! the name of the setting and its origin.

use std::fmt::Display;
use std::net::{Ipv6Addr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;

use cluster::failure_detector::TICKTIME_MIN;
use lorawan::Region;
use mac::ChannelSet;
use tracing::level_filters::LevelFilter;
use user_text::duration;

/// Splits a list into its items: `a, b`, `[a, b]` or `['a', "b"]`. The brackets of an IPv6 address
/// stay.
pub(super) fn items(text: &str) -> impl Iterator<Item = &str> {
    let inner = text.trim().strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    // In `[::1]:1, [::2]`, the first bracket is closed before the last one.
    let encloses = |inner: &&str| {
        let first = inner.matches(['[', ']']).next();
        first != Some("]") && inner.parse::<Ipv6Addr>().is_err()
    };
    let all = inner.filter(encloses).unwrap_or(text).split(',');
    all.map(|item| item.trim().trim_matches(['"', '\''])).filter(|item| !item.is_empty())
}

pub(super) fn number<T: TryFrom<i128>>(text: &str) -> Result<T, String> {
    let number = user_text::whole(text).and_then(|number| number.try_into().ok());
    number.ok_or_else(|| format!("`{text}` is not a whole number that fits here"))
}

/// Parses a size like `64MiB`, `1GiB` or `512KiB`, or a plain number of bytes.
pub(super) fn bytes(text: &str) -> Result<u64, String> {
    let why = || format!("`{text}` is not an amount like 64MiB");
    let split = text.find(|character: char| !character.is_ascii_digit()).unwrap_or(text.len());
    let (digits, unit) = text.split_at(split);
    let count: u64 = digits.parse().map_err(|_| why())?;
    let size = match unit.trim().to_ascii_lowercase().as_str() {
        "" => 1,
        "kib" => 1 << 10,
        "mib" => 1 << 20,
        "gib" => 1 << 30,
        _ => return Err(why()),
    };
    count.checked_mul(size).ok_or_else(why)
}

/// Parses a comma-separated list of socket addresses, and adds `offset` to each port. Port 0 stays
/// 0, so that the operating system chooses the port.
pub(super) fn addresses(text: &str, offset: u16) -> Result<Vec<SocketAddr>, String> {
    let mut all = Vec::new();
    for part in items(text) {
        let mut address: SocketAddr = part
            .parse()
            .map_err(|_| format!("`{part}` is not an address like 0.0.0.0:8080 or [::]:8080"))?;
        if address.port() != 0 {
            let port = address.port().checked_add(offset);
            address.set_port(port.ok_or_else(|| format!("{part} + {offset} is no port"))?);
        }
        all.push(address);
    }
    if all.is_empty() { Err("an address is needed".into()) } else { Ok(all) }
}

/// Parses exactly one socket address, like [`addresses`].
pub(super) fn address(text: &str, offset: u16) -> Result<SocketAddr, String> {
    match addresses(text, offset)?[..] {
        [only] => Ok(only),
        _ => Err("one address is needed".to_owned()),
    }
}

/// Parses the address of a listener that is off if the text is empty.
pub(super) fn optional_address(text: &str, offset: u16) -> Result<Option<SocketAddr>, String> {
    (!text.is_empty()).then(|| address(text, offset)).transpose()
}

pub(super) fn on_or_off(text: &str) -> Result<bool, String> {
    match &*text.to_lowercase() {
        "on" => Ok(true),
        "off" => Ok(false),
        _ => user_text::yes_or_no(text).ok_or(format!("`{text}` is neither on nor off")),
    }
}

pub(super) fn from_str<T: FromStr<Err: Display>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: T::Err| error.to_string())
}

/// Parses a size like [`bytes`] that must fit into the address space.
pub(super) fn bytes_in_memory(text: &str) -> Result<usize, String> {
    usize::try_from(bytes(text)?).map_err(|_| "this is too much".to_owned())
}

/// Parses a duration into whole seconds.
pub(super) fn seconds(text: &str) -> Result<u32, String> {
    u32::try_from(duration(text)?.as_secs()).map_err(|_| "this is too long".to_owned())
}

/// Parses a number that is 1 or 2.
pub(super) fn is_two(text: &str) -> Result<bool, String> {
    match text {
        "1" => Ok(false),
        "2" => Ok(true),
        _ => Err("1 or 2 is needed".to_owned()),
    }
}

/// Returns the canonical name of a region. An empty text means that there is no region.
pub(super) fn region(text: &str) -> Result<String, String> {
    match text {
        "" => Ok(String::new()),
        text => Ok(Region::from_name(text).map_err(|error| error.to_string())?.name.to_owned()),
    }
}

pub(super) fn channels(text: &str, region: &str) -> Result<Option<ChannelSet>, String> {
    match text {
        "" => Ok(None),
        _ if region.is_empty() => Err("channels need a region, like US915".to_owned()),
        text => from_str(text).map(Some),
    }
}

pub(super) fn ticktime(text: &str) -> Result<Duration, String> {
    let time = duration(text)?;
    if time < TICKTIME_MIN { Err("at least 800ms is needed".to_owned()) } else { Ok(time) }
}

/// Checks a log filter. The logger takes a single unknown word for the name of a module, and then
/// logs nothing at all.
pub(super) fn log_level(text: &str) -> Result<String, String> {
    const MODULES: [&str; 9] =
        ["server", "host", "node", "cluster", "store", "mac", "gateway", "mqtt", "openraft"];
    let is_word = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphabetic());
    match &*text.to_lowercase() {
        // The levels of syslog, which EMQX uses.
        "warning" => Ok("warn".to_owned()),
        "notice" => Ok("info".to_owned()),
        "critical" | "alert" | "emergency" => Ok("error".to_owned()),
        word if is_word && word.parse::<LevelFilter>().is_err() && !MODULES.contains(&word) => {
            Err(format!("`{text}` is none of off, error, warn, info, debug, trace"))
        }
        _ => Ok(text.split(',').map(for_each_crate).collect::<Vec<_>>().join(",")),
    }
}

/// Repeats a directive of a log filter for each crate that its module covers. The log knows a
/// message by its crate, but the modules `server` and `node` consist of several.
fn for_each_crate(directive: &str) -> String {
    let (module, level) = directive.split_at(directive.find('=').unwrap_or(directive.len()));
    let crates: &[&str] = match module {
        "server" => &["runtime", "rest", "tls", "descriptors", "cli", "demo"],
        "node" => &["node", "api", "broker"],
        _ => return directive.to_owned(),
    };
    crates.iter().map(|name| format!("{name}{level}")).collect::<Vec<_>>().join(",")
}
