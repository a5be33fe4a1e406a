//! Depends on the libraries that the workspace uses, and is a dev-dependency of every crate.
//!
//! Cargo unites the features of the packages that one command selects. Without this crate,
//! `cargo test -p X` would compile the libraries again with other features than `make test`.
//! The test `features` of `cargo tidy` names what is missing here.
