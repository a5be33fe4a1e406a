//! The application layer packages that a firmware update needs, as a server speaks them: requests
//! are encoded, and a device's commands are parsed. Each package has an FPort of its own.

pub mod clock_sync;
pub mod fec;
pub mod fragmentation;
pub mod multicast_setup;
mod package;
mod root_key;

#[cfg(test)]
mod tests;

pub use package::{CommandError, PackageVersion};
pub use root_key::RootKey;
