//! Imports from other servers, and exports.

pub(super) mod chirpstack;
pub(super) mod export;
pub(super) mod import;
pub(super) mod import_file;
pub(super) mod object_import;
