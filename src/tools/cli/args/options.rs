//! The options that many commands have.

use api::wire::{ListQuery, Tags};
use clap::Args;

use crate::args::values::pair;

/// Options for filtering and paging a list.
#[derive(Clone, Debug, Args)]
pub(crate) struct ListArgs {
    /// Text that the name must contain.
    #[arg(long)]
    pub(crate) search: Option<String>,
    /// Maximum number of entries to show, up to 100000.
    #[arg(long, default_value_t = 100)]
    pub(crate) limit: u32,
    /// Number of entries to skip at the beginning of the list.
    #[arg(long, default_value_t = 0)]
    pub(crate) offset: u32,
}

impl ListArgs {
    pub(crate) fn query(&self) -> ListQuery {
        let search = self.search.clone().unwrap_or_default();
        ListQuery { limit: self.limit, offset: self.offset, search, ..ListQuery::default() }
    }
}

/// The `--tag` option, which attaches name-value pairs to an object such as a device.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct TagArgs {
    /// A tag to include in every event; this option can be repeated.
    #[arg(long = "tag", value_name = "NAME=VALUE", value_parser = pair)]
    tags: Vec<(String, String)>,
}

impl TagArgs {
    pub(crate) fn to_map(&self) -> Tags {
        self.tags.iter().cloned().collect()
    }
}

/// Changes a field if its option was given.
pub(crate) fn set<T>(field: &mut T, given: Option<impl Into<T>>) {
    if let Some(value) = given {
        *field = value.into();
    }
}
