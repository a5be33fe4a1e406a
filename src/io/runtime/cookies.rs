//! Persists a node's cluster cookies (shared secrets) in its data folder, during and after a cookie
//! rotation.
//!
//! The file `cookie.rotation` stores the node's key ring ([`KeyRing`]). The ring holds the current
//! cluster cookie, and during a rotation also the next or the previous cookie. The file does not
//! exist until a cookie is rotated or imported. The node always writes the file `cookie.rotation`
//! before it updates the file `cluster.cookie`. If the node crashes after writing only
//! `cookie.rotation`, then `cluster.cookie` still contains the old cookie. On the next boot, the
//! node detects an outdated `cluster.cookie` file and corrects it.

use std::path::Path;
use std::sync::{Mutex, PoisonError, RwLock};
use std::{fs, io};

use cluster::bootstrap::BootstrapMode;
use cluster::cookie::{ERLANG_COOKIE_ADVICE, ERLANG_COOKIE_IS_WEAK, check_cookie, is_from_erlang};
use cluster::cookie_rotation::{Cookie, KeyRing, Report, Stage, Step};
use host::peer::CookieKeys;
use settings::ClusterSettings;
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

use crate::data_folder::{DataError, DataFolder, read_cookie, read_secret, write_secret};
use crate::start::cookie_key;
use crate::world::random_bytes;

/// Name of the file that stores the state of the cluster cookie rotation.
const RING_FILE: &str = "cookie.rotation";
/// Name of the file with a hash of the cookie that the setting gave at the last start.
const HASH_FILE: &str = "cookie.hash";

/// The cluster cookies (shared secrets) that a running node uses or accepts.
#[derive(Debug)]
pub struct Cookies {
    folder: DataFolder,
    cluster_name: String,
    /// The value of the setting `cluster.cookie`.
    setting: Option<Cookie>,
    ring: Mutex<KeyRing>,
    /// The keys for the peer handshake, which are derived from the cluster cookies. The value is
    /// `None` if the node has not taken part in a cookie rotation at any time since it booted. A
    /// cookie rotation holds the `ring` mutex during an fsync. The handshake keys have a separate
    /// lock, so that handshakes do not have to wait for that fsync.
    keys: RwLock<Option<CookieKeys>>,
}

impl Cookies {
    /// Loads the node's cluster cookies at startup. The caller must hold the storage lock.
    ///
    /// * `setting`: the value of the setting `cluster.cookie`.
    /// * Errors: a file cannot be read or written, or the cluster cookie is easy to guess.
    pub fn open(
        folder: DataFolder,
        setting: Option<&str>,
        cluster_name: &str,
    ) -> Result<Self, DataError> {
        let setting = setting.map(Cookie::new);
        let given = given(&folder, setting.as_ref())?;
        let ring = match read(&folder)? {
            Some(stored) => resume(&folder, stored, given, setting.is_some())?,
            None => KeyRing::new(given),
        };
        if is_from_erlang(ring.current().expose()) {
            tracing::warn!("{ERLANG_COOKIE_IS_WEAK}; {ERLANG_COOKIE_ADVICE}");
        }
        let keys = RwLock::new(ring.other().map(|_| keys_of(&ring, cluster_name)));
        let (cluster_name, ring) = (cluster_name.to_owned(), Mutex::new(ring));
        Ok(Self { folder, cluster_name, setting, ring, keys })
    }

    /// Returns the cluster cookie that the node uses to authenticate its outgoing connections to
    /// other nodes.
    pub fn current(&self) -> Zeroizing<String> {
        let ring = self.ring.lock().unwrap_or_else(PoisonError::into_inner);
        Zeroizing::new(ring.current().expose().to_owned())
    }

    /// See [`host::env::world::World::cookie_keys`].
    pub fn keys(&self) -> Option<CookieKeys> {
        self.keys.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Performs one step of a cluster cookie rotation. Blocks until the updated cookies have been
    /// written to disk.
    ///
    /// * Errors: a message that explains the failure to an operator.
    pub fn turn(&self, step: &Step) -> Result<Report, String> {
        if let Step::Accept { new, .. } = step {
            check_cookie(new.expose()).map_err(|why| why.to_string())?;
        }
        let mut ring = self.ring.lock().unwrap_or_else(PoisonError::into_inner);
        let mut turned = ring.clone();
        turned.apply(step).map_err(|why| why.to_string())?;
        let report = turned.report(self.setting.as_ref());
        if turned != *ring {
            write(&self.folder, &turned).map_err(|error| error.to_string())?;
            let keys = keys_of(&turned, &self.cluster_name);
            *self.keys.write().unwrap_or_else(PoisonError::into_inner) = Some(keys);
            *ring = turned;
            match report.stage {
                Stage::Accepts(_) => tracing::info!("this node accepts a new cookie, too"),
                Stage::Uses(_) => tracing::info!("this node uses the new cookie"),
                Stage::Settled => tracing::info!("this node accepts only one cookie again"),
            }
        }
        Ok(report)
    }
}

/// Returns the cluster cookie that a node would use, given its data folder and its `cluster.cookie`
/// setting. Used when creating a backup.
///
/// * Errors: a file cannot be read.
pub fn current(folder: &DataFolder, setting: Option<&str>) -> Result<Zeroizing<String>, DataError> {
    let given = given(folder, setting.map(Cookie::new).as_ref())?;
    let ring = read(folder)?.and_then(|mut ring| ring.starts_with(&given).then_some(ring));
    Ok(Zeroizing::new(ring.as_ref().map_or(&given, KeyRing::current).expose().to_owned()))
}

/// Like [`current`]. A member that has started without setting and file uses Erlang's cookie.
///
/// * Errors: a file cannot be read.
pub(crate) fn of_running_node(
    folder: &DataFolder,
    settings: &ClusterSettings,
) -> Result<Zeroizing<String>, DataError> {
    let path = folder.cookie_file();
    match &settings.cookie {
        Some(setting) => current(folder, Some(setting.as_str())),
        None if path.exists() => current(folder, None),
        None => {
            let erlang = erlang_cookie(settings)?.ok_or(DataError::NoCookie { path })?;
            current(folder, Some(erlang.as_str()))
        }
    }
}

/// Reads `~/.erlang.cookie` for a node that has no other cookie. Returns `None` if there is no such
/// file, or if this user may not look into the home folder.
///
/// * Errors: the file cannot be used.
pub fn erlang_cookie(settings: &ClusterSettings) -> Result<Option<Zeroizing<String>>, DataError> {
    settings.erlang_cookie.as_deref().filter(|path| path.exists()).map_or(Ok(None), read_cookie)
}

/// Remembers which cookie the setting gives, without storing the cookie itself. A node starts
/// without this file, too, as it must on a full disk.
pub(crate) fn note_setting(folder: &DataFolder, cookie: &str) {
    let (path, hash) = (folder.path().join(HASH_FILE), hash_of(cookie));
    if !fs::read_to_string(&path).is_ok_and(|known| known == hash)
        && let Err(error) = write_secret(&path, hash.as_bytes())
    {
        tracing::warn!(file = %path.display(), %error, "cannot write the hash of the cookie");
    }
}

/// Returns whether the setting is known to have given another cookie than this one.
pub(crate) fn differs_from_setting(folder: &DataFolder, cookie: &str) -> bool {
    fs::read_to_string(folder.path().join(HASH_FILE)).is_ok_and(|known| known != hash_of(cookie))
}

fn hash_of(cookie: &str) -> String {
    hex::encode(Sha256::new().chain_update(HASH_FILE).chain_update(cookie).finalize())
}

/// Copies the cookie of `~/.erlang.cookie` into a data folder that has none. With the copy, the
/// node keeps its cookie whatever happens to the home folder later.
///
/// * Errors: the file cannot be used, and the node is about to look for other nodes. A node that
///   begins alone only warns, because the file may be meant for another program.
pub(crate) fn adopt_erlang_cookie(
    folder: &DataFolder,
    settings: &ClusterSettings,
) -> Result<(), DataError> {
    let from = settings.erlang_cookie.as_deref().unwrap_or(Path::new("")).display();
    let path = folder.cookie_file();
    let found = erlang_cookie(settings);
    if let Some(own) = read_cookie(&path)? {
        if found.is_ok_and(|found| found.is_some_and(|found| found != own)) {
            tracing::info!(
                "{from} has another cookie than {}, which this node keeps. To change that: `tern \
                 cluster cookie import FILE`",
                path.display()
            );
        }
        return Ok(());
    }
    match found {
        Ok(Some(cookie)) => {
            folder.store_cookie(&cookie).map_err(|source| DataError::File { path, source })?;
            tracing::info!("this node takes the cookie of {from}");
        }
        Ok(None) if settings.beginning != BootstrapMode::Alone => tracing::warn!(
            "no cookie is given, so this node makes one that no other node has yet. All nodes need \
             the same: set cluster.cookie, or copy {} between them",
            path.display()
        ),
        Ok(None) => {}
        Err(error) if settings.beginning != BootstrapMode::Alone => return Err(error),
        Err(error) => tracing::warn!("this node makes a cookie of its own, and ignores {error}"),
    }
    Ok(())
}

/// Saves a new cluster cookie in the data folder. From its next boot on, the node uses this cookie
/// even if the `cluster.cookie` setting differs.
///
/// * Errors: a file cannot be read or written.
pub fn import(folder: &DataFolder, cookie: Cookie) -> Result<(), DataError> {
    let mut ring = read(folder)?.unwrap_or_else(|| KeyRing::new(cookie.clone()));
    ring.import(cookie);
    write(folder, &ring)
}

/// Returns the configured cluster cookie: the value of the setting if there is one, or else the
/// contents of the file `cluster.cookie`.
fn given(folder: &DataFolder, setting: Option<&Cookie>) -> Result<Cookie, DataError> {
    match setting {
        Some(setting) => Ok(setting.clone()),
        None => Ok(Cookie::new(&folder.cookie(random_bytes)?)),
    }
}

/// Chooses which shared secrets (cluster cookies) the node uses at startup. The node uses either
/// the cookies that an earlier rotation saved in `cookie.rotation`, or only the configured cookie.
fn resume(
    folder: &DataFolder,
    stored: KeyRing,
    given: Cookie,
    is_setting: bool,
) -> Result<KeyRing, DataError> {
    let source = if is_setting { "the setting cluster.cookie" } else { "the file cluster.cookie" };
    let mut ring = stored.clone();
    if !ring.starts_with(&given) {
        tracing::warn!(
            "{source} has another cookie than the last rotation has left: this node uses it, and \
             reaches only nodes that have it, too"
        );
        // Leave the `cookie.rotation` file unchanged. An operator who configured the wrong cookie
        // by mistake can revert the setting, and the node will use its stored cookies again.
        return Ok(KeyRing::new(given));
    }
    let is_replaced = *ring.current() != given;
    if is_replaced {
        tracing::warn!(
            "{source} has a cookie that a rotation has replaced: this node uses the new one from \
             its data folder. A node with an empty data folder needs the new one, too"
        );
    }
    if ring != stored || (is_replaced && !is_setting) {
        write(folder, &ring)?;
    }
    Ok(ring)
}

fn keys_of(ring: &KeyRing, cluster_name: &str) -> CookieKeys {
    let key = |cookie: &Cookie| cookie_key(cookie.expose(), cluster_name);
    CookieKeys { current: key(ring.current()), other: ring.other().map(key) }
}

fn read(folder: &DataFolder) -> Result<Option<KeyRing>, DataError> {
    let path = folder.path().join(RING_FILE);
    let damaged = |_| {
        io::Error::other(
            "this file is damaged: delete it, then give the node its cluster's cookie with `tern \
             cluster cookie import`",
        )
    };
    let decode = |bytes: Zeroizing<Vec<u8>>| KeyRing::from_bytes(&bytes).ok_or(()).map_err(damaged);
    let ring = read_secret(&path).and_then(|bytes| bytes.map(decode).transpose());
    ring.map_err(|source| DataError::File { path, source })
}

fn write(folder: &DataFolder, ring: &KeyRing) -> Result<(), DataError> {
    let line = Zeroizing::new(format!("{}\n", ring.current().expose()).into_bytes());
    let files = [(folder.path().join(RING_FILE), ring.to_bytes()), (folder.cookie_file(), line)];
    files.into_iter().try_for_each(|(path, bytes)| {
        write_secret(&path, &bytes).map_err(|source| DataError::File { path, source })
    })
}
