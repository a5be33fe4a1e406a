//! Reads the lists of DevAddr prefixes, and of the sources of foreign gateways.

use core::fmt::Display;
use core::str::FromStr;

use mac::DevAddrPrefix;
use store::ForeignSource;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::ApiResult;

/// The most entries of one list. Frames are compared with each.
const ENTRIES_MAX: usize = 64;
/// The longest entry, in bytes. An IPv6 network has up to 49.
const ENTRY_BYTES_MAX: usize = 64;

/// Returns the entries of a list as the API shows them.
pub(crate) fn texts(entries: &[impl Display]) -> Vec<String> {
    entries.iter().map(ToString::to_string).collect()
}

/// Leaves out empty and repeated entries. Returns `None` for an empty list, as the state has it.
fn read<T>(field: &'static str, texts: &[String]) -> ApiResult<Option<Vec<T>>>
where
    T: FromStr<Err: Display> + PartialEq,
{
    if texts.len() > ENTRIES_MAX || texts.iter().any(|text| text.len() > ENTRY_BYTES_MAX) {
        let why = format!("at most {ENTRIES_MAX} entries of {ENTRY_BYTES_MAX} bytes");
        return Err(ApiError::invalid(field, why));
    }
    let mut entries = Vec::new();
    for text in texts.iter().map(|text| text.trim()).filter(|text| !text.is_empty()) {
        let invalid = |why| ApiError::invalid(field, format!("{text:?}: {why}"));
        let entry = text.parse().map_err(invalid)?;
        if !entries.contains(&entry) {
            entries.push(entry);
        }
    }
    Ok(Some(entries).filter(|entries| !entries.is_empty()))
}

pub(crate) fn read_prefixes(texts: &[String]) -> ApiResult<Option<Vec<DevAddrPrefix>>> {
    read("devAddrPrefixes", texts)
}

impl RequestContext {
    /// Refuses a new port on which this node does not listen, because nothing would arrive.
    pub(crate) fn read_foreign_sources(
        &self,
        texts: &[String],
    ) -> ApiResult<Option<Vec<ForeignSource>>> {
        const FIELD: &str = "foreignGateways";
        let Some(sources) = read(FIELD, texts)? else { return Ok(None) };
        for source in sources.iter().filter(|one| !self.state.foreign_sources().contains(one)) {
            if let ForeignSource::Listener(port) = source
                && !self.settings.udp_ports.contains(port)
            {
                let why = format!("first add the port {port} to listen.gateways of each node");
                return Err(ApiError::invalid(FIELD, why));
            }
        }
        Ok(Some(sources))
    }
}
