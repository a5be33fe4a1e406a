//! Opens a node's data folder, checks ownership and permissions, and manages the secret files in
//! the folder.
//!
//! ```text
//! tern.redb        log, snapshot, event records, local records
//! tern.wal         the last commits, while the node runs and after a crash
//! history.redb     this node's copies of frames, sums and notes; made anew if it is lost
//! history.redb.*   files of the history that were damaged, or belong to another cluster
//! lock             held by the process that uses the storage
//! boot.*           empty; its name tells the last boot, and gives away a copy put over the folder
//! reserve          disk space held back for the case that the disk runs full
//! data.key         encrypts the keys in the storage; a copy of the storage alone reveals none
//! node.key         the node's identity: its X25519 secret key
//! cluster.cookie   the secret that all nodes of a cluster share
//! cookie.hash      a hash of the cookie that the setting cluster.cookie gave last
//! cookie.rotation  how far a rotation of the cookie is, and hashes of the replaced cookies
//! intent           a join, leave or recovery that the node has begun and finishes after a restart;
//!                  where a node with its schema in RAM finds its cluster
//! data.pre-join-.. storage that the node had before it joined a cluster as a new member
//! data.removed-..  storage of a cluster that the node has left
//! data.reset-..    what the node had before `tern node reset`
//! admin.password   first admin password, until an operator deletes the file
//! gateways.seen    when each gateway was last heard
//! placement.json   name and port offset of a node whose ports were chosen for it
//! tern.sock        socket for the local command line (made by the HTTP listener)
//! ```

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use cluster::cookie::{CookieError, check_given_cookie, cookie_from_random};
use host::env::world::StateFile;
use host::storage::{HISTORY_FILE, WAL_FILE};
use rustix::fs::Access;
use rustix::io::Errno;
use zeroize::Zeroizing;

/// Name of the file that stores the gateways' last-seen times. Each line contains a gateway EUI and
/// a timestamp in microseconds since the Unix epoch.
pub const LAST_SEEN_FILE: &str = "gateways.seen";
/// Name of the storage file.
const STORAGE_FILE: &str = "tern.redb";
/// Name of the file that contains the cluster cookie.
const COOKIE_FILE: &str = "cluster.cookie";
/// Name of the file that contains the initial admin password.
const PASSWORD_FILE: &str = "admin.password";
/// Maximum number of bytes that are read from a secret file.
const SECRET_BYTES_MAX: u64 = 64 * 1024;
/// The letters and digits used in generated passwords. The characters i, l, o and 1 are left out,
/// because people mistake them for other characters.
const ALPHABET: &[u8; 32] = b"abcdefghjkmnpqrstuvwxyz023456789";

/// The reason why a node cannot use its data folder.
#[derive(Debug, thiserror::Error)]
pub enum DataError {
    /// The data folder cannot be created or read.
    #[error("data folder {path}: {source}{}", advice(path, source))]
    Folder {
        /// Path of the data folder.
        path: PathBuf,
        /// The underlying operating system error.
        source: io::Error,
    },
    /// The data folder belongs to another user.
    #[error(
        "data folder {path} belongs to uid {owner}, this process is uid {me}: {}",
        owner_advice(path, *owner, *me)
    )]
    Owner {
        /// Path of the data folder.
        path: PathBuf,
        /// User id of the folder's owner.
        owner: u32,
        /// User id of this process.
        me: u32,
    },
    /// A file in the data folder cannot be created or read.
    #[error("{path}: {source}{}", advice(path, source))]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The underlying operating system error.
        source: io::Error,
    },
    /// The data folder contains a node's cryptographic keys, but the matching storage file is
    /// missing.
    #[error(
        "data folder {path}: {key} is there, but tern.redb is missing. Put back the tern.redb that \
         belongs to it. If it is lost, move the whole folder away, keep cluster.cookie, and start \
         the node again: it then begins anew, or joins its cluster as a new node"
    )]
    NoStorage {
        /// Path of the data folder.
        path: PathBuf,
        /// Name of a key file that was found in the data folder.
        key: &'static str,
    },
    /// A member of a cluster is started without any cookie.
    #[error(
        "this node belongs to a cluster with other nodes, but no cookie is given, and with a new \
         one it would reach none of them. Give it the cluster's cookie as before (--cookie, \
         cluster.cookie or TERN_CLUSTER__COOKIE), or put that into {path}, with mode 600"
    )]
    NoCookie {
        /// Path of the missing cookie file.
        path: PathBuf,
    },
    /// The cluster cookie is malformed or easy to guess.
    #[error("{path}: {why}")]
    Cookie {
        /// Path of the file that contains the cluster cookie.
        path: String,
        /// The reason why the cluster cookie was rejected.
        why: CookieError,
    },
}

/// A data folder that exists and is owned by the user who runs this process.
#[derive(Debug)]
pub struct DataFolder {
    path: PathBuf,
    is_new: bool,
}

/// Returns advice for the operator when the data folder belongs to another user. The root user is
/// advised to run Tern as the folder's owner, using `sudo`. Running `chown` as root would be bad
/// advice, because the folder might belong to a service account. Making root the folder's owner
/// would lock the service out of its own data.
fn owner_advice(path: &Path, owner: u32, me: u32) -> String {
    if me == 0 {
        format!("run this as its owner: sudo -u '#{owner}' tern ..")
    } else {
        format!("run this as its owner, or as root: chown -R {me} {}", path.display())
    }
}

/// Returns what to do about an error of the file system at `path`, as the end of a message.
fn advice(path: &Path, error: &io::Error) -> String {
    use io::ErrorKind::{
        AlreadyExists, IsADirectory, NotADirectory, PermissionDenied, QuotaExceeded,
        ReadOnlyFilesystem, StorageFull,
    };
    let (me, shown) = (rustix::process::geteuid().as_raw(), path.display());
    let kind = error.kind();
    let text = match fs::metadata(path) {
        Ok(it) if kind == PermissionDenied && it.uid() != me => {
            format!("it belongs to uid {}, so run as root: chown -R {me} {shown}", it.uid())
        }
        Ok(_) if kind == PermissionDenied => format!("chmod u+rwX {shown}"),
        _ if kind == PermissionDenied => format!(
            "create the data folder for uid {me} in a place that this user may enter, or name \
             another one with --data"
        ),
        _ if kind == ReadOnlyFilesystem => {
            "mount this file system for writing, or name another folder with --data".to_owned()
        }
        _ if matches!(kind, AlreadyExists | NotADirectory) => {
            "a file or a broken link is in the way: name a folder with --data".to_owned()
        }
        _ if kind == IsADirectory => "this must be a file: move the folder away".to_owned(),
        _ if matches!(kind, StorageFull | QuotaExceeded) => "free some disk space".to_owned(),
        _ => return String::new(),
    };
    format!(": {text}")
}

impl DataFolder {
    /// Creates the data folder with mode 0700 if it does not exist, and checks its owner.
    ///
    /// * Errors: [`DataError`].
    pub fn open(path: &Path) -> Result<Self, DataError> {
        let error = |source| DataError::Folder { path: path.to_owned(), source };
        fs::DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(error)?;
        let path = fs::canonicalize(path).map_err(error)?;
        let owner = fs::metadata(&path).map_err(error)?.uid();
        let me = rustix::process::geteuid().as_raw();
        if owner != me {
            return Err(DataError::Owner { path, owner, me });
        }
        let is_new = !path.join("tern.redb").exists();
        Ok(Self { path, is_new })
    }

    /// Returns the absolute path of the data folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reports whether the data folder contains a storage file.
    pub fn has_data(&self) -> bool {
        self.path.join(STORAGE_FILE).exists()
    }

    /// Checks that this process may use the folder and the node's files in it. A command that was
    /// run as root, or a copy, can leave files with another owner.
    ///
    /// * Errors: [`DataError::Folder`] or [`DataError::File`].
    pub fn check_access(&self) -> Result<(), DataError> {
        let check = |path: &Path, access| rustix::fs::access(path, access);
        check(&self.path, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK)
            .map_err(|errno| DataError::Folder { path: self.path.clone(), source: errno.into() })?;
        let written =
            [STORAGE_FILE, WAL_FILE, "lock"].map(|name| (name, Access::READ_OK | Access::WRITE_OK));
        let files = [StateFile::NodeKey, StateFile::DataKey, StateFile::Intent, StateFile::Frames];
        for (name, access) in
            written.into_iter().chain(files.map(|it| (file_of(it), Access::READ_OK)))
        {
            let path = self.path.join(name);
            let source = match check(&path, access) {
                Ok(()) if path.is_dir() => Errno::ISDIR.into(),
                Ok(()) | Err(Errno::NOENT) => continue,
                Err(errno) => errno.into(),
            };
            return Err(DataError::File { path, source });
        }
        Ok(())
    }

    /// Detects a lost storage file. Returns an error if the data folder contains key files but no
    /// storage file. A missing storage file is not an error during a join, leave or recovery,
    /// because the node might have just archived that file.
    ///
    /// * `in_memory`: whether the settings ask for no storage file. Such a node has a `node.key`.
    /// * Errors: [`DataError::NoStorage`].
    pub fn check_storage(&self, in_memory: bool) -> Result<(), DataError> {
        let has = |what| self.path.join(file_of(what)).exists();
        let key = [StateFile::DataKey, StateFile::NodeKey].into_iter().find(|key| has(*key));
        match key {
            Some(StateFile::NodeKey) if in_memory => Ok(()),
            Some(key) if !self.has_data() && !has(StateFile::Intent) => {
                Err(DataError::NoStorage { path: self.path.clone(), key: file_of(key) })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Reads a secret that the node stores in a separate file, outside the database. Returns `None`
    /// if that file does not exist.
    ///
    /// * Errors: the file cannot be read, or other users can read it.
    pub fn read_state_file(&self, what: StateFile) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
        // Buffered uplinks are bounded by `storage.hold`, not by the size of a secret.
        let limit = if what == StateFile::Frames { u64::MAX } else { SECRET_BYTES_MAX };
        read_private(&self.path.join(file_of(what)), limit)
    }

    /// Durably writes a secret to a separate file, outside the database. Passing `None` deletes the
    /// file.
    ///
    /// * Errors: the file cannot be written or deleted.
    pub fn write_state_file(&self, what: StateFile, bytes: Option<&[u8]>) -> io::Result<()> {
        let path = self.path.join(file_of(what));
        match bytes {
            Some(bytes) => write_secret(&path, bytes),
            None => match fs::remove_file(&path) {
                Err(missing) if missing.kind() == io::ErrorKind::NotFound => Ok(()),
                other => other,
            },
        }
    }

    /// Reads the cluster cookie, the secret that all nodes share, from its file. If the cookie file
    /// does not exist, generates and stores a new cookie.
    ///
    /// * Errors: other users can read the file, or the cluster cookie is easy to guess.
    pub fn cookie(&self, draw: impl FnOnce() -> [u8; 32]) -> Result<Zeroizing<String>, DataError> {
        let path = self.cookie_file();
        let error = |source| DataError::File { path: path.clone(), source };
        if let Some(cookie) = read_cookie(&path)? {
            return Ok(cookie);
        }
        let cookie = Zeroizing::new(cookie_from_random(draw()));
        write_secret(&path, format!("{}\n", *cookie).as_bytes()).map_err(error)?;
        Ok(cookie)
    }

    /// Stores a cluster cookie, unless the data folder already contains one.
    ///
    /// * Errors: the file cannot be written.
    pub fn store_cookie(&self, cookie: &str) -> io::Result<()> {
        match self.cookie_file().try_exists()? {
            true => Ok(()),
            false => write_secret(&self.cookie_file(), format!("{cookie}\n").as_bytes()),
        }
    }

    /// Moves a newly built storage file from a subfolder into the data folder itself. `has_data`
    /// ignores subfolders, so the data folder appears empty until the file is moved.
    ///
    /// * `from`: the subfolder of the data folder in which the storage file was built.
    /// * Errors: a file system operation fails.
    pub fn adopt_storage(&self, from: &Path) -> io::Result<()> {
        fs::rename(from.join(STORAGE_FILE), self.path.join(STORAGE_FILE))?;
        File::open(&self.path)?.sync_all()?;
        fs::remove_dir_all(from)
    }

    /// Returns the path of the file that contains the cluster cookie.
    pub fn cookie_file(&self) -> PathBuf {
        self.path.join(COOKIE_FILE)
    }

    /// Moves the storage file, its encryption key and the initial admin password into a new
    /// subfolder of the data folder. No data is deleted.
    ///
    /// * `why`: a short label to include in the name of the new subfolder. The label is
    ///   `"pre-join"` if the node is about to join a cluster, `"removed"` if the node is no
    ///   longer a member, and `"reset"` if the operator empties the folder.
    /// * Returns the path of the new folder.
    pub fn set_aside(&self, why: &str) -> Result<PathBuf, DataError> {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        let mut seconds = since.map_or(0, |since| since.as_secs());
        let named = |seconds: u64| self.path.join(format!("data.{why}-{seconds}"));
        // A rename would replace what was set aside under the same time before.
        while named(seconds).join(STORAGE_FILE).exists() {
            seconds += 1;
        }
        let aside = named(seconds);
        let error = |source| DataError::Folder { path: aside.clone(), source };
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&aside).map_err(error)?;
        for file in
            [PASSWORD_FILE, file_of(StateFile::DataKey), HISTORY_FILE, STORAGE_FILE, WAL_FILE]
        {
            match fs::rename(self.path.join(file), aside.join(file)) {
                Err(source) if source.kind() != io::ErrorKind::NotFound => {
                    return Err(error(source));
                }
                Ok(()) | Err(_) => {}
            }
        }
        File::open(&self.path).and_then(|folder| folder.sync_all()).map_err(error)?;
        Ok(aside)
    }

    /// Reads the initial admin password. If the data folder is new, generates a password from the
    /// random bytes that `draw` returns.
    ///
    /// * Returns the password, and whether it was just generated. Returns `None` if an existing
    ///   data folder has no password file. Operators delete the password file after they have noted
    ///   the password.
    pub fn admin_password(
        &self,
        draw: impl FnOnce() -> [u8; 32],
    ) -> Result<Option<(Zeroizing<String>, bool)>, DataError> {
        let path = self.path.join(PASSWORD_FILE);
        let error = |source| DataError::File { path: path.clone(), source };
        match fs::read_to_string(&path) {
            Ok(text) => Ok(Some((Zeroizing::new(text.trim().to_owned()), false))),
            Err(missing) if missing.kind() == io::ErrorKind::NotFound && self.is_new => {
                let password = password_of(&draw());
                write_secret(&path, format!("{}\n", *password).as_bytes()).map_err(error)?;
                Ok(Some((password, true)))
            }
            Err(missing) if missing.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(error(source)),
        }
    }

    /// Deletes the file that contains the initial admin password. Call this function if the saved
    /// password is not valid for the cluster's admin account.
    pub fn forget_password(&self) {
        match fs::remove_file(self.password_file()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(%error, "cannot delete the admin password file");
            }
            Ok(()) | Err(_) => {}
        }
    }

    /// Returns the path of the file that contains the initial admin password.
    pub fn password_file(&self) -> PathBuf {
        self.path.join(PASSWORD_FILE)
    }
}

/// Returns the name of the file that stores the given secret.
pub(crate) const fn file_of(what: StateFile) -> &'static str {
    match what {
        StateFile::NodeKey => "node.key",
        StateFile::DataKey => "data.key",
        StateFile::Intent => "intent",
        StateFile::Frames => "frames",
    }
}

/// Returns whether a secret file's permissions look like the result of a Kubernetes volume mount.
/// If a pod sets `fsGroup`, Kubernetes changes the mode of every file in a volume to 0660, and sets
/// the setgid bit on every folder.
fn is_opened_by_mount(path: &Path, file: &fs::Metadata) -> bool {
    let folder = path.parent().and_then(|folder| fs::metadata(folder).ok());
    file.mode() & 0o777 == 0o660 && folder.is_some_and(|folder| folder.mode() & 0o2000 != 0)
}

/// Reads a secret file, and fails if anyone other than the file's owner has access to it. Returns
/// `None` if the file does not exist.
pub(crate) fn read_secret(path: &Path) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
    read_private(path, SECRET_BYTES_MAX)
}

fn read_private(path: &Path, limit: u64) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
    let mut file = match File::open(path) {
        Err(missing) if missing.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other?,
    };
    if is_opened_by_mount(path, &file.metadata()?) {
        file.set_permissions(fs::Permissions::from_mode(0o600))?;
        tracing::info!(file = %path.display(), "only its owner may read this file again");
    }
    if file.metadata()?.permissions().mode() & 0o077 != 0 {
        let path = path.display();
        return Err(io::Error::other(format!("others may read {path}: chmod 600 {path}")));
    }
    let mut bytes = Zeroizing::new(Vec::new());
    (&mut file).take(limit).read_to_end(&mut bytes)?;
    Ok(Some(bytes))
}

/// Reads a file with a cluster cookie. Returns `None` if the file does not exist.
///
/// * Errors: other users can read the file, or the cookie is easy to guess.
pub(crate) fn read_cookie(path: &Path) -> Result<Option<Zeroizing<String>>, DataError> {
    let error = |source| DataError::File { path: path.to_owned(), source };
    let Some(bytes) = read_secret(path).map_err(error)? else { return Ok(None) };
    let text = user_text::text(&bytes).unwrap_or_default();
    let text = Zeroizing::new(text.trim().to_owned());
    check_given_cookie(&text)
        .map_err(|why| DataError::Cookie { path: path.display().to_string(), why })?;
    Ok(Some(text))
}

/// Generates a password of 24 characters, in groups of six. Each character has 5 random bits, so
/// the password has 120 random bits.
fn password_of(random: &[u8; 32]) -> Zeroizing<String> {
    let mut password = Zeroizing::new(String::new());
    for (position, byte) in random.iter().take(24).enumerate() {
        if position > 0 && position % 6 == 0 {
            password.push('-');
        }
        password.push(char::from(ALPHABET[usize::from(byte % 32)]));
    }
    password
}

/// Writes a file that only its owner can read. After a crash, the file has either its old content
/// or the complete new content.
pub(crate) fn write_secret(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Random bytes for tests.
    const RANDOM: [u8; 32] = [
        0x9f, 0x14, 0xc3, 0x6a, 0x08, 0xe7, 0x5d, 0xb2, 0x31, 0xf8, 0x4c, 0x97, 0x0b, 0xde, 0x65,
        0xa1, 0x7e, 0x23, 0xd9, 0x50, 0xbc, 0x06, 0x8f, 0x42, 0xeb, 0x19, 0x74, 0xad, 0x3c, 0xf5,
        0x88, 0x61,
    ];

    fn folder(name: &str) -> PathBuf {
        let path = std::env::temp_dir().join(format!("tern-data-{}-{name}", std::process::id()));
        let _ = fs::remove_dir_all(&path);
        path
    }

    #[test]
    fn secrets_are_drawn_once_and_read_by_their_owner_alone() {
        let path = folder("new");
        let data = DataFolder::open(&path).unwrap();
        assert!(data.read_state_file(StateFile::DataKey).unwrap().is_none());
        data.write_state_file(StateFile::DataKey, Some(&[7; 32])).unwrap();
        assert_eq!(data.read_state_file(StateFile::DataKey).unwrap().unwrap().as_slice(), [7; 32]);
        let cookie = data.cookie(|| RANDOM).unwrap();
        assert_eq!(*data.cookie(|| [4; 32]).unwrap(), *cookie, "drawn once");
        write_secret(&data.cookie_file(), format!("\u{feff}{}\r\n", *cookie).as_bytes()).unwrap();
        assert_eq!(*data.cookie(|| [4; 32]).unwrap(), *cookie, "as Notepad saves it");
        let (password, new) = data.admin_password(|| [1; 32]).unwrap().unwrap();
        assert_eq!((password.as_str(), new), ("bbbbbb-bbbbbb-bbbbbb-bbbbbb", true));
        let (again, new) = data.admin_password(|| [2; 32]).unwrap().unwrap();
        assert_eq!((again, new), (password, false));
        for file in ["data.key", COOKIE_FILE, PASSWORD_FILE] {
            let mode = fs::metadata(path.join(file)).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{file}");
        }
        data.write_state_file(StateFile::DataKey, None).unwrap();
        assert!(data.read_state_file(StateFile::DataKey).unwrap().is_none());
        fs::remove_dir_all(path).unwrap();
    }

    #[test]
    fn what_others_may_read_or_guess_is_refused() {
        let path = folder("open");
        let data = DataFolder::open(&path).unwrap();
        data.write_state_file(StateFile::DataKey, Some(&[7; 32])).unwrap();
        fs::set_permissions(path.join("data.key"), fs::Permissions::from_mode(0o644)).unwrap();
        let error = data.read_state_file(StateFile::DataKey).unwrap_err().to_string();
        assert!(error.contains("chmod 600"), "{error}");
        write_secret(&data.cookie_file(), b"secret7\n").unwrap();
        let error = data.cookie(|| [1; 32]).unwrap_err().to_string();
        assert!(error.contains("tern cluster cookie"), "{error}");
        fs::remove_dir_all(path).unwrap();
    }

    #[test]
    fn keys_without_their_storage_are_refused() {
        let path = folder("bereft");
        let data = DataFolder::open(&path).unwrap();
        data.cookie(|| RANDOM).unwrap();
        assert!(data.check_storage(false).is_ok(), "a new folder with a cookie");
        data.write_state_file(StateFile::NodeKey, Some(&[8; 32])).unwrap();
        let error = data.check_storage(false).unwrap_err().to_string();
        assert!(error.contains("node.key") && error.contains("tern.redb"), "{error}");
        assert!(data.check_storage(true).is_ok(), "its schema is in RAM");
        data.write_state_file(StateFile::DataKey, Some(&[7; 32])).unwrap();
        assert!(data.check_storage(true).is_err(), "it had a disk, whatever its settings say");
        data.write_state_file(StateFile::Intent, Some(&[1])).unwrap();
        assert!(data.check_storage(false).is_ok(), "it has set its storage aside");
        data.write_state_file(StateFile::Intent, None).unwrap();
        fs::write(path.join(STORAGE_FILE), b"x").unwrap();
        assert!(data.check_storage(false).is_ok());
        fs::remove_dir_all(path).unwrap();
    }

    #[test]
    fn what_is_set_aside_is_whole_and_the_identity_stays() {
        let path = folder("aside");
        let data = DataFolder::open(&path).unwrap();
        data.write_state_file(StateFile::DataKey, Some(&[7; 32])).unwrap();
        data.write_state_file(StateFile::NodeKey, Some(&[8; 32])).unwrap();
        fs::write(path.join(STORAGE_FILE), b"x").unwrap();
        let aside = data.set_aside("pre-join").unwrap();
        assert_eq!(fs::read(aside.join(STORAGE_FILE)).unwrap(), b"x");
        assert_eq!(fs::read(aside.join("data.key")).unwrap(), [7; 32]);
        assert!(!data.has_data() && data.read_state_file(StateFile::NodeKey).unwrap().is_some());
        fs::write(path.join(STORAGE_FILE), b"y").unwrap();
        assert_ne!(data.set_aside("pre-join").unwrap(), aside, "within the same second");
        assert_eq!(fs::read(aside.join(STORAGE_FILE)).unwrap(), b"x");
        fs::remove_dir_all(path).unwrap();
    }

    #[test]
    fn many_buffered_frames_are_read_back_whole() {
        let path = folder("frames");
        let (data, frames) = (DataFolder::open(&path).unwrap(), vec![7; 1 << 20]);
        data.write_state_file(StateFile::Frames, Some(&frames)).unwrap();
        assert_eq!(data.read_state_file(StateFile::Frames).unwrap().unwrap().len(), frames.len());
        fs::remove_dir_all(path).unwrap();
    }
}
