//! Builds a small C library that a process preloads. That needs `cc`, as linking Rust does.

use std::path::PathBuf;
use std::process::Command;

/// A library in a temporary folder, which also has the files through which a test controls it.
#[derive(Debug)]
pub(crate) struct Preload(tempfile::TempDir);

impl Preload {
    pub(crate) fn build(source: &str) -> Self {
        let preload = Self(tempfile::tempdir().expect("a temporary folder"));
        let file = preload.file("library.c");
        std::fs::write(&file, source).expect("a temporary file");
        let mut cc = Command::new("cc");
        cc.args(["-shared", "-fPIC", "-o"]).args([&preload.library(), &file]);
        assert!(cc.status().expect("cc").success(), "cc builds the library");
        preload
    }

    pub(crate) fn library(&self) -> PathBuf {
        self.file("library.so")
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }
}
