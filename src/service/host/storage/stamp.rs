//! Detects whether a node is running on a copy of its storage file, by looking at the file's
//! metadata.
//!
//! A copy of a file has the same contents as the original, but a different inode number and
//! creation time. The node records the storage file's inode number and creation time (a
//! [`FileStamp`]) in the file itself. If the recorded values differ from those that the file system
//! reports, the file is a copy. Restoring a disk snapshot preserves the inode number and creation
//! time, so this module cannot detect that kind of rollback.

use minicbor::{Decode, Encode};

/// The inode number and creation time of a storage file. A copy of the file gets its own inode
/// number and creation time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FileStamp {
    /// Inode number of the file (`st_ino`).
    #[n(0)]
    pub inode: u64,
    /// Creation time of the file, in microseconds since 1970. `None` if the file system does not
    /// record creation times.
    #[n(1)]
    pub born_us: Option<i64>,
}

impl FileStamp {
    /// Returns whether `self` and `noted` describe two different files.
    ///
    /// The two files are compared by creation time. If either file's creation time is unknown, the
    /// function compares the inode numbers instead. The inode number is only a fallback, because it
    /// can mislead in two ways. The inode number of a file can change, because some file systems,
    /// such as FAT, assign new numbers on every mount. Two different files often share an inode
    /// number if each is on a newly created file system.
    pub fn is_other_than(&self, noted: &Self) -> bool {
        match (self.born_us, noted.born_us) {
            (Some(now), Some(then)) => now != then,
            (None, _) | (_, None) => self.inode != noted.inode,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_birth_time_decides_and_without_it_the_inode() {
        let stamp = |inode, born_us| FileStamp { inode, born_us };
        let noted = stamp(12, Some(5_000_000));
        assert!(!noted.is_other_than(&noted));
        assert!(stamp(12, Some(9_000_000)).is_other_than(&noted), "a copy on a new disk");
        assert!(!stamp(77, Some(5_000_000)).is_other_than(&noted), "FAT, mounted again");
        assert!(stamp(13, None).is_other_than(&noted));
        assert!(!stamp(12, None).is_other_than(&noted), "a kernel that tells no birth time");
        assert!(stamp(13, Some(1)).is_other_than(&stamp(12, None)));
    }
}
