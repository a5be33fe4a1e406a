//! Reads the setting `web.map_tiles`, and finds the one origin that it lets the web page ask.

const EXAMPLE: &str = "like https://tiles.example.org/{z}/{x}/{y}.png";

/// Where the map of the web page gets its tiles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MapTiles {
    /// A URL template as Leaflet takes it; empty if the map has no tiles.
    pub template: String,
    /// The origin of the tiles, as a host source of a content security policy (CSP level 3,
    /// §2.3.1). It is empty if the template is a path on the page's own server.
    pub origin: String,
}

pub(super) fn map_tiles(text: &str) -> Result<MapTiles, String> {
    if text.is_empty() {
        return Ok(MapTiles::default());
    }
    let has_row = text.contains("{y}") || text.contains("{-y}");
    if !(text.contains("{z}") && text.contains("{x}") && has_row) {
        return Err(format!("a URL with {{z}}, {{x}} and {{y}} is needed, {EXAMPLE}"));
    }
    let mut names = text.split('{').skip(1).map(|rest| rest.split('}').next().unwrap_or(rest));
    if let Some(name) = names.find(|name| !["z", "x", "y", "-y", "s", "r"].contains(name)) {
        return Err(format!("write a value in place of {{{name}}}"));
    }
    let origin = match text.split_once("://") {
        Some((scheme @ ("http" | "https"), rest)) => {
            let authority = rest.split(['/', '?']).next().unwrap_or(rest);
            format!("{scheme}://{}", host_source(authority)?)
        }
        None if text.starts_with('/') && !text.starts_with("//") => String::new(),
        Some(_) | None => return Err(format!("a URL is needed, {EXAMPLE}, or a path from /")),
    };
    Ok(MapTiles { template: text.to_owned(), origin })
}

/// A policy has a wildcard only for the first label of a host, and no IPv6 addresses.
fn host_source(authority: &str) -> Result<String, String> {
    let (wildcard, rest) = match authority.split_once('.') {
        Some((first, rest)) if first.contains("{s}") => ("*.", rest),
        Some(_) | None => ("", authority),
    };
    let (host, port) = rest.split_once(':').unwrap_or((rest, "80"));
    let is_plain = host.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '.');
    if host.is_empty() || !is_plain || port.parse::<u16>().is_err() {
        return Err(format!(
            "`{authority}` is not a host name or IPv4 address; {{s}} may stand before its first dot"
        ));
    }
    Ok(format!("{wildcard}{rest}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_policy_gets_the_origin_of_the_tiles_and_nothing_else() {
        for (template, origin) in [
            ("", ""),
            ("/tiles/{z}/{x}/{y}.png", ""),
            ("https://tiles.example.org/{z}/{x}/{y}{r}.png?key=a", "https://tiles.example.org"),
            ("https://{s}.tiles.example.org/{z}/{x}/{y}", "https://*.tiles.example.org"),
            ("http://10.0.0.5:8081?z={z}&x={x}&y={-y}", "http://10.0.0.5:8081"),
        ] {
            assert_eq!(map_tiles(template).unwrap().origin, origin);
        }
        for wrong in [
            "https://tiles.example.org/",
            "tiles.example.org/{z}/{x}/{y}",
            "//tiles.example.org/{z}/{x}/{y}",
            "ftp://tiles.example.org/{z}/{x}/{y}",
            "https://tiles.example.org/{z}/{x}/{y}?key={apikey}",
            "https://a.example; script-src */{z}/{x}/{y}",
            "https://user:secret@tiles.example.org/{z}/{x}/{y}",
            "https://[::1]/{z}/{x}/{y}",
            "https:///{z}/{x}/{y}",
        ] {
            assert!(map_tiles(wrong).is_err(), "{wrong}");
        }
    }
}
