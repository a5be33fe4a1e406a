//! Chooses the data folder and the port offset of a node that shares its machine with others.
//!
//! The choice is made at the node's first start and stored in its data folder, so later starts may
//! come in any order. A busy port never moves a node: only another node that is placed here does.

use std::fs::{self, File};
use std::io;
use std::net::{IpAddr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};

use host::storage::Folder;
use serde::{Deserialize, Serialize};
use settings::names::read_json;
use settings::{AUTO_OFFSET, Config, ConfigError, RawSettings, ServeSettings};

use crate::cookies;
use crate::data_folder::{DataFolder, write_secret};
use crate::world::random_bytes;

/// The file in the data folder that holds a [`Record`].
const RECORD_FILE: &str = "placement.json";
/// A further node's data folder is this and its name without the host.
const FOLDER_PREFIX: &str = "tern-data-";
/// No two default ports of one protocol differ by a multiple of this.
const OFFSET_STEP: u16 = 100;
/// With this many offsets, the default ports stay below those of outgoing connections.
const OFFSETS_MAX: u16 = 200;

#[derive(Serialize, Deserialize)]
struct Record {
    name: String,
    port_offset: u16,
}

/// While this value lives, new nodes get other ports than the usual ones.
#[derive(Debug)]
pub struct Placement {
    _running: File,
}

/// Applies the data folder and the port offset of the node's first start, unless the settings
/// name others. Writes nothing.
///
/// * `config`: the result of [`RawSettings::finish`].
/// * Errors: the stored choice cannot be read, moves a port too far, or may not be meant.
pub fn recall(source: &mut RawSettings, mut config: Config) -> Result<Config, ConfigError> {
    let name = config.serve.cluster.name.clone();
    let own = own_folder(&name);
    if source.value("data").is_default()
        && let Some(Record { name: known, .. }) = record(&own)?
        && short_name(&known) == short_name(&name)
    {
        let is_same = known == name || (is_on_loopback(&known) && is_on_loopback(&name));
        if !is_same {
            let why = format!("this is the folder of {known}: name that of {name} with --data");
            return Err(failed(&own, &why));
        }
        source.add(RECORD_FILE, "data", own.display().to_string())?;
        config = source.finish()?;
    }
    let offset = source.value("port_offset");
    if (offset.text == AUTO_OFFSET || (offset.is_default() && is_on_loopback(&name)))
        && let Some(record) = record(&config.serve.data)?
    {
        let stored = record.port_offset;
        if stored != 0 && offset.is_default() && source.has_ports() {
            let why = format!(
                "this node adds {stored} to every port, but the settings now name ports: give \
                 --port-offset {stored} to move these too, or --port-offset 0 to move none"
            );
            return Err(failed(&config.serve.data, &why));
        }
        source.add(RECORD_FILE, "port_offset", stored.to_string())?;
        config = source.finish()?;
    }
    Ok(config)
}

/// Like [`recall`], but also makes and stores the choice for a new node.
///
/// * Errors: also if no offset is free, or a file cannot be written.
pub fn place(
    source: &mut RawSettings,
    config: Config,
) -> Result<(Config, Option<Placement>), ConfigError> {
    let (is_placed, is_asked) =
        (is_automatic(source), source.value("port_offset").text == AUTO_OFFSET);
    let config = recall(source, config)?;
    if !is_placed {
        return Ok((config, None));
    }
    let (shared, _turn) = match take_turn(&config.serve) {
        Ok(taken) => taken,
        Err(why) if is_asked => {
            let why = format!("auto needs a home folder that this user can write: {why}");
            return source.value("port_offset").read(|_| Err(why));
        }
        Err(_) => return Ok((config, None)),
    };
    let path = shared.join("running");
    let running = open_lock(&path).map_err(|why| failed(&path, &why))?;
    let has_others = running.try_lock().is_err();
    let held = running.unlock().and_then(|()| running.lock_shared());
    held.map_err(|why| failed(&path, &why))?;
    choose(source, &config.serve, &shared, has_others)?;
    Ok((source.finish()?, Some(Placement { _running: running })))
}

/// A name in a file does not count, because servers with EMQX's file are called emq@127.0.0.1.
fn is_automatic(source: &RawSettings) -> bool {
    let (name, offset) = (source.value("node.name"), source.value("port_offset"));
    let is_trial = name.place.starts_with("--") && is_on_loopback(name.text);
    offset.text == AUTO_OFFSET || (is_trial && offset.is_default() && !source.has_ports())
}

/// * `shared`: the folder that all nodes of this user share.
/// * `has_others`: whether another node that was placed here is running.
fn choose(
    source: &mut RawSettings,
    serve: &ServeSettings,
    shared: &Path,
    has_others: bool,
) -> Result<(), ConfigError> {
    let (name, is_default) = (&serve.cluster.name, source.value("data").is_default());
    // Without other nodes, a new name renames the node of the default folder.
    let is_further = is_default
        && record(&serve.data)?.is_some_and(|first| short_name(&first.name) != short_name(name))
        && (has_others || has_further_folders());
    // The running nodes have their folders elsewhere, so a renaming is just as likely.
    if is_further && !has_further_folders() && has_stopped_node(&serve.data) {
        let why = format!(
            "its node is stopped and has another name. To rename it, give this folder with \
             --data. For a new node, give --data {}",
            own_folder(name).display()
        );
        return Err(failed(&serve.data, &why));
    }
    let data = if is_further { own_folder(name) } else { serve.data.clone() };
    let folder = DataFolder::open(&data).map_err(|why| failed(&data, &why))?;
    let is_new = !folder.has_data() && !data.join("node.key").exists();
    let known = record(&data)?;
    if known.as_ref().is_some_and(|known| known.name == *name) {
        return Ok(());
    }
    // A node that was not placed here may be running in the folder.
    let _locked = Folder::open(folder.path()).map_err(|why| {
        let advice = "Give this node its own folder and ports: --data DIR --port-offset 100";
        failed(&data, &format!("{why}. {advice}"))
    })?;
    let port_offset = match known {
        Some(known) if !is_further => known.port_offset,
        None if is_new && (has_others || is_further) => reserve(source, shared, folder.path())?,
        None if !is_further => 0,
        Some(_) | None => {
            return Err(failed(&data, &"this is another node's folder: name one with --data"));
        }
    };
    if is_new && is_default && serve.cluster.cookie.is_none() {
        share_cookie(serve, &folder).map_err(|why| failed(&data, &why))?;
    }
    let path = folder.path().join(RECORD_FILE);
    let bytes = serde_json::to_vec(&Record { name: name.clone(), port_offset });
    let bytes = bytes.map_err(|why| failed(&path, &why))?;
    write_secret(&path, &bytes).map_err(|why| failed(&path, &why))?;
    if port_offset != 0 {
        let data = data.display();
        tracing::warn!(port_offset, %data, "this node leaves the usual ports to another node");
    }
    source.add(RECORD_FILE, "data", data.display().to_string())?;
    source.add(RECORD_FILE, "port_offset", port_offset.to_string())
}

/// Takes the lowest free offset. A link to the data folder keeps it while the node is stopped.
fn reserve(source: &RawSettings, shared: &Path, data: &Path) -> Result<u16, ConfigError> {
    for offset in (1..=OFFSETS_MAX).map(|number| number * OFFSET_STEP) {
        let link = shared.join(format!("offset-{offset}"));
        if matches!(record(&link), Ok(Some(holder)) if holder.port_offset == offset) {
            continue;
        }
        let mut moved = source.clone();
        moved.add(RECORD_FILE, "port_offset", offset.to_string())?;
        if are_ports_free(&moved.finish()?.serve) {
            // If an old link stays, the next line fails.
            let _ = fs::remove_file(&link);
            std::os::unix::fs::symlink(data, &link).map_err(|why| failed(&link, &why))?;
            return Ok(offset);
        }
    }
    Err(failed(data, &"no port offset is free for this node: name one with --port-offset"))
}

/// Lets nodes that start together choose one after the other. Returns their folder and the lock.
fn take_turn(serve: &ServeSettings) -> io::Result<(PathBuf, File)> {
    let missing = || io::Error::other("HOME names no folder of this user");
    let shared = serve.cluster.names.as_ref().ok_or_else(missing)?.create_folder()?;
    let turn = open_lock(&shared.join("choosing"))?;
    turn.lock()?;
    Ok((shared.to_owned(), turn))
}

fn open_lock(path: &Path) -> io::Result<File> {
    File::options().read(true).append(true).create(true).open(path)
}

/// Gives a new node the cookie of the default folder. The first node makes that cookie here, before
/// the next one has its turn.
fn share_cookie(serve: &ServeSettings, folder: &DataFolder) -> io::Result<()> {
    let first = DataFolder::open(&serve.data).map_err(io::Error::other)?;
    if first.cookie_file().exists() {
        return folder.store_cookie(&cookies::current(&first, None).map_err(io::Error::other)?);
    }
    cookies::adopt_erlang_cookie(folder, &serve.cluster).map_err(io::Error::other)?;
    folder.cookie(random_bytes).map(drop).map_err(io::Error::other)
}

/// Other errors than a busy port are left to the start, which explains them.
fn are_ports_free(serve: &ServeSettings) -> bool {
    let tcp = [serve.http, serve.mqtt, serve.cluster.listen[0]].into_iter();
    let tcp = tcp.chain(serve.https).chain(serve.stations.plain).chain(serve.stations.secure);
    let tcp = tcp.chain(serve.mqtt_options.listeners.iter().map(|listener| listener.address));
    let tcp = tcp.filter_map(|address| TcpListener::bind(address).err());
    let udp = serve.gateways.iter().filter_map(|address| UdpSocket::bind(address).err());
    tcp.chain(udp).all(|error| error.kind() != io::ErrorKind::AddrInUse)
}

fn record(data: &Path) -> Result<Option<Record>, ConfigError> {
    let path = data.join(RECORD_FILE);
    let read = path.exists().then(|| read_json(&path)).transpose();
    read.map_err(|why| failed(&path, &format!("{why}: give --data and --port-offset")))
}

fn own_folder(name: &str) -> PathBuf {
    format!("{FOLDER_PREFIX}{}", short_name(name)).into()
}

fn short_name(name: &str) -> &str {
    name.split('@').next().unwrap_or_default()
}

fn has_stopped_node(data: &Path) -> bool {
    DataFolder::open(data).is_ok_and(|folder| folder.has_data()) && Folder::open(data).is_ok()
}

fn has_further_folders() -> bool {
    fs::read_dir(".").into_iter().flatten().flatten().any(|entry| {
        let path = entry.path();
        matches!(record(&path), Ok(Some(known)) if path.ends_with(own_folder(&known.name)))
    })
}

fn is_on_loopback(name: &str) -> bool {
    let host = name.split_once('@').map_or("", |(_, host)| host.trim_matches(['[', ']']));
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

fn failed(path: &Path, why: &dyn std::fmt::Display) -> ConfigError {
    ConfigError::File { path: path.to_owned(), why: why.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_can_name_ports() {
        for variable in ["DIST_MIN", "DIST_MAX"] {
            let mut settings = RawSettings::defaults();
            settings.add("--name", "node.name", "n@127.0.0.1".to_owned()).unwrap();
            let variables = std::iter::once((variable.to_owned(), "6900".to_owned()));
            settings.add_environment(variables).unwrap();
            assert!(!is_automatic(&settings), "{variable}");
        }
    }

    #[test]
    fn only_a_typed_loopback_name_without_ports_is_placed_unasked() {
        for (place, name, more, expected) in [
            ("--name", "n@127.0.0.1", "", true),
            ("--erl", "n@localhost", "data = \"n\"", true),
            ("--name", "n@10.0.0.1", "", false),
            ("--name", "n", "", false),
            ("emq.conf", "emq@127.0.0.1", "", false),
            ("--name", "n@127.0.0.1", "port_offset = 0", false),
            ("--name", "n@127.0.0.1", "listen.gateways = \"0.0.0.0:1700\"", false),
            ("--name", "n@127.0.0.1", "node.dist_listen_min = 6900", false),
            ("emq.conf", "n@10.0.0.1", "port_offset = \"auto\"", true),
        ] {
            let mut settings = RawSettings::defaults();
            settings.add_toml("tern.toml", &format!("region = \"EU868\"\n{more}")).unwrap();
            settings.add(place, "node.name", name.to_owned()).unwrap();
            assert_eq!(is_automatic(&settings), expected, "{place} {name} {more}");
        }
    }
}
