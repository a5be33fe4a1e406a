//! The settings that join servers and roaming partners share. Their secrets read as empty, and an
//! empty one keeps its value.

use core::fmt::Display;
use core::str::FromStr;
use std::collections::BTreeSet;

use integration::target::Target;
use lorawan::NsId;

use crate::ApiError;
use crate::endpoint::ApiResult;
use crate::wire::Tags;

pub(super) fn hidden(secrets: Tags) -> Tags {
    secrets.into_keys().map(|name| (name, String::new())).collect()
}

/// Takes the secrets that `given` leaves empty from `old`.
pub(super) fn with_kept_secrets(mut given: Target, old: &Target) -> ApiResult<Target> {
    given.url = given.url.trim().to_owned();
    if given.client_key.is_empty() && !given.client_certificate.is_empty() {
        given.client_key.clone_from(&old.client_key);
    }
    // Another host must not be sent the credentials of this one.
    let origin = |target: &Target| target.url().ok().map(|url| url.origin());
    let old_headers = (origin(&given) == origin(old)).then_some(&old.headers);
    Ok(Target { headers: with_kept("headers", given.headers, old_headers)?, ..given })
}

pub(super) fn with_kept(field: &str, given: Tags, old: Option<&Tags>) -> ApiResult<Tags> {
    let fill = |(name, secret): (String, String)| {
        let new = Some(secret.trim()).filter(|secret| !secret.is_empty());
        match new.or_else(|| old?.get(&name).map(String::as_str)) {
            Some(secret) => Ok((name, secret.to_owned())),
            None if old.is_none() => {
                Err(ApiError::invalid(field, format!("`{name:.64}` needs a value for this host")))
            }
            None => Err(ApiError::invalid(field, format!("`{name:.64}` needs a value"))),
        }
    };
    given.into_iter().map(fill).collect()
}

pub(super) fn ns_id_of(text: &str) -> ApiResult<Option<NsId>> {
    let ns_id = Some(text.trim()).filter(|text| !text.is_empty()).map(str::parse);
    ns_id.transpose().map_err(|why| ApiError::invalid("nsId", format!("{why}")))
}

/// Takes values as a list, or with commas, semicolons or line ends between them.
pub(super) fn list_of<T>(field: &str, texts: &[String]) -> ApiResult<Vec<T>>
where
    T: FromStr<Err: Display> + Ord,
{
    let words = texts.iter().flat_map(|text| text.split([',', ';', '\n'])).map(str::trim);
    let read = |word: &str| {
        word.parse().map_err(|why| ApiError::invalid(field, format!("`{word:.64}`: {why}")))
    };
    let all: BTreeSet<T> =
        words.filter(|word| !word.is_empty()).map(read).collect::<ApiResult<_>>()?;
    Ok(all.into_iter().collect())
}
