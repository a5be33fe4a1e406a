//! Answers `/update-info` with addresses and credentials. It never sends an update, which a station
//! without keys would run unsigned.

use serde::Deserialize;
use serde_json::Value;

use super::discovery::Refused;
use super::request::parse_router;
use super::{Request, StationSettings};
use crate::{Admission, Failure, Registry};

/// A station has room for an address of fewer bytes than this.
const URI_BYTES_MAX: usize = 128;

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Reported {
    router: Value,
    cups_uri: Option<String>,
    tc_uri: Option<String>,
    cups_cred_crc: u32,
    tc_cred_crc: u32,
}

/// Returns the part of a station's credentials that follows the trusted certificate.
///
/// * `certificate`: its own, as DER. `secret` is then its key as DER, and otherwise its token.
pub fn identity(certificate: Option<&[u8]>, secret: &[u8]) -> Vec<u8> {
    match certificate {
        Some(certificate) => [certificate, secret].concat(),
        None => [&[0; 4][..], b"Authorization: Bearer ", secret, b"\r\n"].concat(),
    }
}

/// Returns the HTTP response.
pub(crate) fn answer(
    request: &Request,
    settings: &StationSettings,
    registry: &dyn Registry,
) -> (Vec<u8>, Option<Refused>) {
    let (status, body, refused) = match update(request, settings, registry) {
        Ok(body) => ("200 OK".to_owned(), body, None),
        // A station logs the text of the status.
        Err((None, failure)) => ("400 Bad Request".to_owned(), Vec::new(), Some((None, failure))),
        Err((gateway, failure)) => (format!("403 {failure}"), Vec::new(), Some((gateway, failure))),
    };
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: application/octet-stream\r\nContent-Length: {}\r\n\
         Connection: close\r\n\r\n",
        body.len()
    );
    ([head.as_bytes(), &body].concat(), refused)
}

fn update(
    request: &Request,
    settings: &StationSettings,
    registry: &dyn Registry,
) -> Result<Vec<u8>, Refused> {
    let unreadable = |why: String| (None, Failure::unreadable(why));
    let reported: Reported = serde_json::from_str(request.body.as_deref().unwrap_or_default())
        .map_err(|error| unreadable(error.to_string()))?;
    let gateway =
        parse_router(&reported.router).ok_or_else(|| unreadable("`router` is no EUI".into()))?;
    let admission = registry.admit(gateway, &request.proof()).map_err(|it| (Some(gateway), it))?;

    let [cups_uri, tc_uri] = [reported.cups_uri, reported.tc_uri].map(Option::unwrap_or_default);
    // What CUPS writes stays, and without TLS no trusted certificate goes with it.
    let public =
        settings.address_for(request).filter(|it| request.has_tls || it.starts_with("ws:"));
    let tc = public.map(str::to_owned).or_else(|| tc_uri.is_empty().then(|| request.address()));
    let cups = public.map(|address| address.replacen("ws", "http", 1));
    let mut body = Vec::new();
    for (new, old) in [(cups, cups_uri), (tc, tc_uri)] {
        let new = new.filter(|new| *new != old && new.len() < URI_BYTES_MAX).unwrap_or_default();
        body.push(u8::try_from(new.len()).unwrap_or_default());
        body.extend(new.as_bytes());
    }

    // The key of a certificate in use is known to the station alone.
    let by_token = crate::Proof { certificate: None, ..request.proof() };
    let shown = request.token().filter(|_| registry.admit(gateway, &by_token).is_ok());
    let shown = shown.map(|token| identity(None, token.as_bytes()));
    let own = match admission {
        Admission::Open => (request.proof() == crate::Proof::default()).then(|| vec![0; 8]),
        Admission::Current | Admission::Next => registry.next_identity(gateway).or(shown),
    };
    let credentials = registry.trust().zip(own).filter(|_| request.has_tls);
    let credentials = credentials.map(|(trust, own)| [trust, own].concat()).unwrap_or_default();
    for crc in [reported.cups_cred_crc, reported.tc_cred_crc] {
        let new = if crc32fast::hash(&credentials) == crc { &[][..] } else { &credentials };
        let len = u16::try_from(new.len()).unwrap_or_default();
        body.extend(len.to_le_bytes().iter().chain(&new[..len.into()]));
    }
    // Neither a signature nor an update.
    body.extend([0; 8]);
    Ok(body)
}
