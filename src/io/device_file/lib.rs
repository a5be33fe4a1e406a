//! Reads and writes files that list devices: CSV, workbooks (xlsx) and JSON. The command line and
//! the HTTP server share this crate, so both read a file in the same way.
//!
//! [`ParsedFile::of`] turns bytes into rows, and [`batches`] divides the rows into requests.
//! [`Upload`] collects the results for a file that came over HTTP. [`history`] writes graphs and
//! frames as CSV. [`gateways`] has the files that list gateways, and [`lorawan_server`] the
//! backup folder of that server. The crate performs no I/O.

pub mod audit;
mod batch;
mod byte_order;
mod columns;
mod csv;
pub mod export;
mod file;
pub mod gateways;
pub mod history;
mod json;
pub mod lorawan_server;
mod names;
mod number_format;
mod outline;
mod record;
mod sheet_layout;
mod table;
#[cfg(test)]
mod tests;
mod text;
mod upload;
#[cfg(test)]
mod upload_tests;
mod values;
mod workbook;
#[cfg(test)]
mod workbook_tests;

pub use batch::{TRIES_MAX, batches, batches_of, is_written};
pub use columns::{ColumnChoice, TwoColumns};
pub use file::{FILE_BYTES_MAX, FileError, Limits, ParsedFile, ROWS_MAX, ReadOptions, Row};
pub use upload::{Parent, UPLOAD_LIMITS, Upload};
pub use values::shown;
