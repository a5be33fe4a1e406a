//! Lets the fsyncs of one node hang, as on a dying SD card or a lost network volume.

use crate::Tern;
use crate::preload::Preload;

const SOURCE: &str = include_str!("hanging_disk.c");

/// The disk of a node. It goes on when this is dropped.
#[derive(Debug)]
pub struct HangingDisk(Preload);

impl HangingDisk {
    /// Puts the disk under a node, from its next start on.
    pub fn under(node: &mut Tern) -> Self {
        let preload = Preload::build(SOURCE);
        node.export("LD_PRELOAD", &preload.library().to_string_lossy());
        node.export("DISK_HANGS_WHILE", &preload.file("hangs").to_string_lossy());
        Self(preload)
    }

    /// Lets no fsync end.
    pub fn hang(&self) {
        std::fs::write(self.0.file("hangs"), "").expect("a temporary file");
    }

    /// Lets the fsyncs go on.
    pub fn resume(&self) {
        std::fs::remove_file(self.0.file("hangs")).expect("it hangs");
    }
}
