//! Locates the server that a command talks to: the one that the options name, a node on this
//! machine, or the server of the saved login.

use std::path::PathBuf;

use client::{CliError, Endpoint, Remote, SOCKET};

use crate::Common;
use crate::account::login::SavedLogin;

impl Common {
    /// Locates the server that the user specified. If the user did not specify a server, tries the
    /// Unix sockets in the default data folders, and then the saved login.
    pub(crate) fn server(&self) -> Result<Endpoint, CliError> {
        if let Some(url) = &self.url {
            let remote = Remote::parse(url)?;
            // Use the saved login only if its scheme, host and port all match the URL. A token that
            // was obtained over HTTPS is thus never sent without TLS.
            let same =
                |saved: &SavedLogin| Remote::parse(&saved.url).is_ok_and(|other| other == remote);
            let (token, ca_file) =
                SavedLogin::load().filter(same).map(|saved| (saved.token, saved.ca_file)).unzip();
            let token = std::env::var("TERN_TOKEN").ok().or(token);
            return Ok(Endpoint::Tcp {
                remote,
                token,
                ca_file: self.ca_file().or(ca_file.flatten()),
            });
        }
        if let Some(data) = &self.data {
            return Ok(Endpoint::Socket(data.join(SOCKET)));
        }
        let mut looked = Vec::new();
        for folder in usual_folders() {
            let socket = folder.join(SOCKET);
            if std::os::unix::net::UnixStream::connect(&socket).is_ok() {
                return Ok(Endpoint::Socket(socket));
            }
            looked.push(socket.display().to_string());
        }
        if let Some(saved) = SavedLogin::load() {
            return saved.endpoint(self);
        }
        Err(CliError::NoServer { looked: looked.join(", ") })
    }

    /// Locates the server for a command that acts on one specific node. Returns an error if a node
    /// is installed on this machine but is not running. If the local node is stopped, the CLI must
    /// not fall back to the server that the user last logged in to. That server might be a
    /// different node on another machine.
    pub(crate) fn own_server(&self) -> Result<Endpoint, CliError> {
        let place = self.server()?;
        if self.url.is_some() || matches!(place, Endpoint::Socket(_)) {
            return Ok(place);
        }
        // An ordinary user cannot read the data folder of a system service. Without permission to
        // read the service's data folder, the CLI cannot see that a node is installed on this
        // machine. The command then goes to the server that the user last logged in to.
        if let Some(own) = usual_folders().into_iter().find(|one| one.join("node.key").exists()) {
            return Err(CliError::NotRunning(own));
        }
        eprintln!("note: this concerns the node at {}, where you are logged in", place.name());
        Ok(place)
    }

    /// Returns the CA file that the user specified. An empty `TERN_CA_FILE` environment variable is
    /// treated as unset.
    pub(crate) fn ca_file(&self) -> Option<String> {
        self.ca_file.clone().filter(|file| !file.is_empty())
    }
}

fn usual_folders() -> Vec<PathBuf> {
    let mut folders = Vec::new();
    folders.extend(std::env::var_os("STATE_DIRECTORY").map(PathBuf::from));
    folders.push(PathBuf::from("tern-data"));
    folders.push(PathBuf::from("/var/lib/tern"));
    folders
}
