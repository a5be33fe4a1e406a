//! Checks a node's files for `tern doctor`: ownership and permissions, free disk space and disk
//! speed, and certificate validity dates.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use host::raft::LOW_SPACE_BYTES;
use runtime::disk::{amount, available, has_space_to_begin};
use rustix::fs::{Access, Mode, OFlags};
use settings::Config;
use tls::{Expiry, TlsFiles};

use super::{Finding, Verdict, ok};

/// The files in the data folder that must be readable only by their owner. The flag is true if a
/// node refuses to start when that file's permissions are too open.
const PRIVATE: [(&str, bool); 7] = [
    ("cluster.cookie", true),
    ("data.key", true),
    ("node.key", true),
    ("admin.password", false),
    ("tern.redb", false),
    (host::storage::WAL_FILE, false),
    (host::storage::HISTORY_FILE, false),
];
/// Free disk space below this number of bytes triggers a warning. The event log can grow to this
/// size, not counting the node's other data.
const FREE_BYTES_MIN: u64 = 1 << 30;
/// A median fsync time above this threshold triggers a warning. A node waits this long for the
/// cluster to commit an uplink. After that, the node buffers the uplink on disk.
const FSYNC_SLOW: Duration = Duration::from_millis(50);
/// Maximum number of fsync calls in the disk speed test.
const FSYNCS: usize = 9;
/// Time limit for the fsync benchmark; no new fsync is started after this time.
const MEASURE_MAX: Duration = Duration::from_secs(2);
/// The magic number that identifies a tmpfs file system; see statfs(2).
const TMPFS: rustix::fs::FsWord = 0x0102_1994;

/// Returns the data folder if it exists, or else its nearest existing ancestor.
fn nearest(data: &Path) -> PathBuf {
    let data = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
    data.ancestors().find(|folder| folder.exists()).unwrap_or(&data).to_owned()
}

/// Checks who owns the data folder and the secret files, and who else can read them.
///
/// * `runs`: `true` if a node is currently using the data folder.
pub(super) fn rights(config: &Config, runs: bool) -> Vec<Finding> {
    let data = &config.serve.data;
    let mut findings = match fs::metadata(data) {
        Ok(folder) if folder.is_dir() => within(data, folder.uid(), runs),
        Ok(_) => {
            let text = format!("{} is no folder", data.display());
            vec![Verdict::Failure.of("rights", text, "name a folder with --data")]
        }
        Err(_) => vec![creatable(data)],
    };
    let key = config.serve.tls.as_ref().map(|tls| &tls.files().key);
    // Allow the TLS private key to be group-readable, because Debian shares such keys through the
    // Unix group `ssl-cert`.
    if let Some(key) = key.filter(|key| fs::metadata(key).is_ok_and(|key| key.mode() & 0o004 != 0))
    {
        let text = format!("every user may read {key} (tls.key)");
        findings.push(Verdict::Warning.of("rights", text, format!("chmod o-rwx {key}")));
    }
    findings
}

fn creatable(data: &Path) -> Finding {
    let (above, data) = (nearest(data), data.display());
    match rustix::fs::access(&above, Access::WRITE_OK | Access::EXEC_OK) {
        Ok(()) if above.is_dir() => ok("rights", format!("the first start can create {data}")),
        Ok(()) | Err(_) => Verdict::Failure.of(
            "rights",
            format!("this user cannot create {data} in {}", above.display()),
            "create the folder for the user of the node, or name another one with --data",
        ),
    }
}

/// Warns if a configuration file that contains a cluster cookie or a password is world-readable.
pub(super) fn open_settings(path: &Path) -> Option<Finding> {
    let (mode, path) = (fs::metadata(path).ok()?.mode(), path.display());
    let text = format!("all users may read {path}, which has a cookie or a password");
    (mode & 0o004 != 0).then(|| Verdict::Warning.of("rights", text, format!("chmod o= {path}")))
}

/// Checks the ownership and permissions of the files in an existing data folder. `owner` is the uid
/// of the folder's owner.
fn within(data: &Path, owner: u32, runs: bool) -> Vec<Finding> {
    let (me, shown) = (rustix::process::geteuid().as_raw(), data.display());
    let mut findings = Vec::new();
    // A node refuses a data folder that another user owns. However, root can run `tern doctor` to
    // inspect a node that is running as another user. If root is inspecting a running node, skip
    // the check of the data folder's owner.
    if owner != me && !(me == 0 && runs) {
        findings.push(super::failure_if(me != 0).of(
            "rights",
            format!("{shown} belongs to uid {owner}, and a node of uid {me} would refuse it"),
            format!("start the node as uid {owner}, or change the owner with chown -R"),
        ));
    }
    for (name, is_refused) in PRIVATE {
        let path = data.join(name);
        let Ok(file) = fs::metadata(&path) else { continue };
        let path = path.display();
        if file.mode() & 0o077 != 0 {
            let text = format!("other users may read or change {path}");
            let advice = format!("chmod 600 {path}");
            findings.push(super::failure_if(is_refused).of("rights", text, advice));
        }
        if file.uid() != owner && owner != 0 {
            let text = format!("{path} belongs to uid {}, its folder to uid {owner}", file.uid());
            findings.push(Verdict::Failure.of("rights", text, format!("chown {owner} {path}")));
        }
    }
    if findings.is_empty() {
        findings.push(ok("rights", format!("only uid {owner} can read the secrets in {shown}")));
    }
    findings
}

/// Checks the free space and the speed of the disk that holds the data folder.
pub(super) fn disk(config: &Config) -> [Finding; 2] {
    let folder = nearest(&config.serve.data);
    [space(config, &folder), speed(&folder)]
}

fn space(config: &Config, folder: &Path) -> Finding {
    let (shown, advice) = (folder.display(), "free some space, or move the data to a larger disk");
    let Some(free) = available(folder) else {
        let text = format!("the free space in {shown} is unknown");
        return Verdict::Skipped.of("disk-space", text, "look at it with df");
    };
    let text = format!("{} are free in {shown}", amount(free));
    if !config.serve.data.join("tern.redb").exists()
        && !config.serve.schema_in_ram
        && let Err(no_room) = has_space_to_begin(folder, config.serve.reserve_bytes)
    {
        return Verdict::Failure.of("disk-space", text, no_room.to_string());
    }
    match free < FREE_BYTES_MIN {
        true => super::failure_if(free < LOW_SPACE_BYTES).of("disk-space", text, advice),
        false => ok("disk-space", text),
    }
}

fn speed(folder: &Path) -> Finding {
    let shown = folder.display();
    if rustix::fs::statfs(folder).is_ok_and(|system| system.f_type == TMPFS) {
        let text = format!("{shown} is in memory (tmpfs), so a reboot deletes all data");
        return Verdict::Warning.of("disk-speed", text, "put the data folder on a disk");
    }
    let median = match scratch(folder).and_then(median_fsync) {
        Ok(median) => median,
        Err(error) => {
            let text = format!("a test write in {shown} has failed: {error}");
            return match error.kind() == ErrorKind::PermissionDenied {
                true => Verdict::Skipped.of("disk-speed", text, "run this as the user of the node"),
                false => {
                    Verdict::Failure.of("disk-speed", text, "check the disk: df, mount, dmesg")
                }
            };
        }
    };
    let text = format!("an fsync in {shown} takes {:.1} ms", median.as_secs_f64() * 1e3);
    let advice = "every frame waits for the disk, so answers to devices can come too late: use a \
                  local SSD, or move other work off this disk";
    if median > FSYNC_SLOW {
        Verdict::Warning.of("disk-speed", text, advice)
    } else {
        ok("disk-speed", text)
    }
}

/// Opens an unnamed temporary file, which is cleaned up even if this process is killed.
fn scratch(folder: &Path) -> io::Result<File> {
    let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
    if let Ok(file) = rustix::fs::open(folder, flags, Mode::RUSR | Mode::WUSR) {
        return Ok(file.into());
    }
    // Some file systems, such as NFS, do not support `O_TMPFILE`.
    let path = folder.join(format!(".doctor-{}", std::process::id()));
    let file = File::create_new(&path)?;
    fs::remove_file(path).map(|()| file)
}

fn median_fsync(mut file: File) -> io::Result<Duration> {
    let (begin, mut times) = (Instant::now(), Vec::new());
    while times.is_empty() || (times.len() < FSYNCS && begin.elapsed() < MEASURE_MAX) {
        let since = Instant::now();
        file.write_all(&[0x5A; 4096])?;
        file.sync_data()?;
        times.push(since.elapsed());
    }
    times.sort();
    Ok(times[times.len() / 2])
}

/// Checks the certificate that the node shows to other nodes.
pub(super) fn peer_certificate(config: &Config) -> Option<Finding> {
    let tls = &config.serve.peer_certificates.as_ref()?.tls;
    if let Some(flaw) = tls.flaw() {
        let text = format!("links between nodes cannot use TLS: {flaw}");
        let advice = "correct the files of node.ssl_dist_optfile";
        return Some(Verdict::Warning.of("certificate", text, advice));
    }
    let expiry = tls.expiry()?;
    let text = format!("the certificate of node.ssl_dist_optfile {expiry}");
    Some(match tls.expires_at() {
        Some(_) => Verdict::Warning.of("certificate", text, "renew it"),
        None => ok("certificate", text),
    })
}

/// Checks that all configured certificates are within their validity period. The check covers the
/// node's certificate, its chain, and the CA certificates for verifying clients.
pub(super) fn certificates(files: &TlsFiles) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (setting, path) in
        [("tls.certificate", &files.certificate), ("mqtt.client_ca", &files.client_ca)]
    {
        for (index, one) in tls::certificates(path).unwrap_or_default().iter().enumerate() {
            let Some(expiry) = Expiry::of(one) else { continue };
            let is_own = index == 0 && setting == "tls.certificate";
            let name = tls::common_name(one).unwrap_or_else(|| format!("number {}", index + 1));
            let text = format!("{name} in {path} ({setting}) {expiry}");
            let renew = "renew it; a running node takes the new file by itself";
            // An expired CA certificate is only a warning, because clients might use a renewed
            // version of that certificate instead.
            let bad = super::failure_if(is_own);
            findings.push(match expiry {
                Expiry::Valid(_) if !is_own => continue,
                Expiry::Valid(_) => ok("certificate", text),
                Expiry::Near(_) => Verdict::Warning.of("certificate", text, renew),
                Expiry::Expired(_) => bad.of("certificate", text, renew),
                Expiry::Early(_) => bad.of("certificate", text, "check this machine's clock"),
            });
        }
    }
    findings
}
