//! Logs in to a server on another machine. The login token is stored in the user's configuration
//! folder, in a file with mode 0600.

use std::fs::{self, OpenOptions};
use std::io::{self, BufRead, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::process::ExitCode;

use api::ops;
use api::wire::{LoginToken, SignOnCode};
use client::{CliError, Client, Endpoint, Remote, Reply};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use secrets::Secret;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::Common;
use crate::print::Printer;

/// Arguments of `tern login`.
#[derive(Debug, clap::Args)]
pub(crate) struct LoginArgs {
    /// Address of the server, like http://10.0.0.5:8080 or https://lora.example.org
    url: String,
    /// Login name.
    #[arg(long, default_value = "admin")]
    email: String,
    /// Read the password from standard input instead of prompting for it.
    #[arg(long)]
    password_stdin: bool,
    /// The code of your second factor, or a recovery code; a terminal asks for it.
    #[arg(long)]
    code: Option<String>,
    /// Log in at the server's identity provider, in a browser on any machine.
    #[arg(long, conflicts_with_all = ["email", "password_stdin", "code"])]
    sso: bool,
}

/// A login that is stored on this computer for later commands.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SavedLogin {
    /// URL of the server to which the user has logged in.
    pub(crate) url: String,
    /// The token that identifies the user in later requests.
    pub(crate) token: String,
    /// Absolute path of the PEM file that lists the certificate authorities to trust for this
    /// server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ca_file: Option<String>,
}

impl SavedLogin {
    fn path() -> Option<PathBuf> {
        let own = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
        let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".config"));
        Some(own.or_else(home)?.join("tern").join("login.json"))
    }

    /// Loads the saved login, if it exists and is readable.
    pub(crate) fn load() -> Option<Self> {
        serde_json::from_slice(&fs::read(Self::path()?).ok()?).ok()
    }

    /// Returns the saved URL, token and CA file that a client needs to connect to the server. A CA
    /// file given on the command line overrides the CA file saved with the login.
    pub(crate) fn endpoint(&self, common: &Common) -> Result<Endpoint, CliError> {
        let ca_file = common.ca_file().or_else(|| self.ca_file.clone());
        Ok(Endpoint::Tcp {
            remote: Remote::parse(&self.url)?,
            token: Some(self.token.clone()),
            ca_file,
        })
    }

    fn store(&self) -> Result<PathBuf, CliError> {
        let path = Self::path();
        let path = path.ok_or_else(|| CliError::Usage("HOME is not set".to_owned()))?;
        let error =
            |error: io::Error| CliError::File { path: path.clone(), why: error.to_string() };
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder).map_err(error)?;
        }
        let fresh = path.with_extension("new");
        // Remove any temporary file left over from a crash, because that file might be readable by
        // other users.
        let _ = fs::remove_file(&fresh);
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&fresh);
        let mut file = file.map_err(error)?;
        file.write_all(json!(self).to_string().as_bytes()).map_err(error)?;
        fs::rename(&fresh, &path).map_err(error)?;
        Ok(path)
    }
}

/// Logs in to a server, and saves the login token.
pub(crate) fn login(args: &LoginArgs, common: &Common, out: &Printer) -> Result<(), CliError> {
    let remote = Remote::parse(&args.url)?;
    // If the user logs in to the same server again, reuse the CA file from the previous login.
    let same = |saved: &SavedLogin| Remote::parse(&saved.url).is_ok_and(|other| other == remote);
    let ca_file = common.ca_file().or_else(|| SavedLogin::load().filter(same)?.ca_file);
    // Save the CA file as an absolute path, because later commands might run in a different working
    // directory.
    let ca_file = ca_file
        .filter(|_| remote.is_https)
        .map(|file| std::path::absolute(&file).map_or(file, |path| path.display().to_string()));
    let client = Client::new(Endpoint::Tcp { remote, token: None, ca_file: ca_file.clone() })?;
    let login = match if args.sso { by_provider(&client) } else { by_password(args, &client) } {
        Ok(reply) if !reply.jwt.is_empty() => reply.body,
        Ok(_) | Err(CliError::Unreadable(_)) => {
            return Err(CliError::Usage(format!("{} answers, but not as Tern does", args.url)));
        }
        Err(error) => return Err(error),
    };
    let path = SavedLogin { url: args.url.clone(), token: login.jwt, ca_file }.store()?;
    let until = login.expires_at.map_or("the server restarts".to_owned(), |time| time.to_string());
    let who = if args.sso { String::new() } else { format!(" as {}", args.email) };
    let text = format!("logged in to {}{who} until {until} (kept in {})", args.url, path.display());
    out.done(&text, &json!({"url": args.url, "expiresAt": login.expires_at}))?;
    // Check which server future commands will contact by default. `common.url` cannot be used for
    // this check: `tern login URL` overwrites it, because that argument has the same clap ID as
    // `--url`. Read the default URL directly from `TERN_URL` instead.
    let later = Common { url: std::env::var("TERN_URL").ok(), ..common.clone() };
    if let Some(note) = later.server().ok().and_then(|endpoint| local_first(&endpoint, &args.url)) {
        eprintln!("{note}");
    }
    Ok(())
}

fn by_password(args: &LoginArgs, client: &Client) -> Result<Reply<LoginToken>, CliError> {
    let password = Secret::new(password(args)?);
    let log_in = |code: String| {
        let (email, password) = (args.email.clone(), password.clone());
        client.call(ops::Login { email, password, code: Secret::new(code) })
    };
    match log_in(args.code.clone().unwrap_or_default()) {
        Err(CliError::Refused { status: 400, message }) if message.starts_with("code:") => {
            if !io::stdin().is_terminal() {
                return Err(CliError::Usage(
                    "this user has a second factor: add --code CODE".into(),
                ));
            }
            log_in(ask("code of your authenticator app: ")?)
        }
        result => result,
    }
}

/// The code that the browser shows is a login only together with the verifier, which stays here.
fn by_provider(client: &Client) -> Result<Reply<LoginToken>, CliError> {
    let options = client.call(ops::GetLoginOptions)?;
    if options.sign_on_url.is_empty() {
        return Err(CliError::Usage("this server has no identity provider".to_owned()));
    }
    let mut drawn = [0; 32];
    getrandom::fill(&mut drawn).map_err(|error| CliError::Serve(error.to_string()))?;
    let verifier = hex::encode(drawn);
    let url = format!("{}?challenge={}", options.sign_on_url, ops::challenge_of(&verifier));
    eprintln!("Open this in a browser:\n{url}");
    let code = ask("the code that it shows at the end: ")?;
    client.call(ops::RedeemSignOn(SignOnCode { code, verifier }))
}

/// Reads a secret, with a prompt if there is a terminal.
pub(crate) fn ask(prompt: &str) -> Result<String, CliError> {
    read_line(io::stdin().is_terminal().then_some(prompt))
}

/// Returns a warning if later commands will talk to a local server rather than to the server that
/// the user has just logged in to.
///
/// * `endpoint`: the server that `tern` commands contact when no `--url` is given.
/// * `url`: URL of the server to which the user has logged in.
fn local_first(endpoint: &Endpoint, url: &str) -> Option<String> {
    let Endpoint::Socket(socket) = endpoint else { return None };
    Some(format!(
        "commands here still use the local server ({}); to use this login, add --url {url}",
        socket.display()
    ))
}

fn password(args: &LoginArgs) -> Result<String, CliError> {
    if args.password_stdin {
        return read_line(None);
    }
    if !io::stdin().is_terminal() {
        let text = "give the password with --password-stdin, or run this on a terminal";
        return Err(CliError::Usage(text.to_owned()));
    }
    read_line(Some(&format!("password of {}: ", args.email)))
}

/// Reads a secret from the standard input.
///
/// * `prompt`: the prompt to display on the terminal. If a prompt is given, terminal echo is turned
///   off while the user types.
pub(crate) fn read_line(prompt: Option<&str>) -> Result<String, CliError> {
    let stdin = io::stdin();
    let hidden = prompt.and_then(|_| tcgetattr(&stdin).ok());
    if let Some(shown) = &hidden {
        eprint!("{}", prompt.unwrap_or_default());
        let mut silent = shown.clone();
        silent.local_modes.remove(LocalModes::ECHO);
        // If turning off terminal echo fails, continue anyway, even though the password will be
        // visible as it is typed.
        let _ = tcsetattr(&stdin, OptionalActions::Now, &silent);
    }
    let mut line = String::new();
    let read = stdin.lock().read_line(&mut line);
    if let Some(shown) = &hidden {
        let _ = tcsetattr(&stdin, OptionalActions::Now, shown);
        eprintln!();
    }
    read.map_err(|error| CliError::Usage(format!("no password: {error}")))?;
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}

/// Logs out, and deletes the stored token.
pub(crate) fn logout(common: &Common, out: &Printer) -> Result<(), CliError> {
    let Some(saved) = SavedLogin::load() else {
        return out.done("you are not logged in", &json!({}));
    };
    // Delete the token on this computer even if the server cannot be reached. If the server misses
    // the logout, the token still expires within a day.
    let result =
        saved.endpoint(common).and_then(Client::new).and_then(|client| client.call(ops::Logout));
    if let Some(path) = SavedLogin::path() {
        let error =
            |error: io::Error| CliError::File { path: path.clone(), why: error.to_string() };
        fs::remove_file(&path).map_err(error)?;
    }
    let text = match result {
        Ok(_) => format!("logged out of {}", saved.url),
        Err(error) => format!("the login is deleted here, but the server was not told: {error}"),
    };
    out.done(&text, &json!({}))
}

/// Prints the version of this program. Also prints the server's version if a server is reachable.
pub(crate) fn version(common: &Common, out: &Printer) -> Result<ExitCode, CliError> {
    let own = env!("CARGO_PKG_VERSION");
    let server = common.server().and_then(Client::new);
    let server = server.and_then(|client| client.call(ops::GetNode));
    let server = server.ok().map(|node| node.body.version).filter(|version| !version.is_empty());
    let text = match &server {
        Some(server) => format!("tern {own}, server {server}"),
        None => format!("tern {own}"),
    };
    out.done(&text, &json!({"version": own, "server": server}))?;
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_says_if_a_local_server_is_asked_first() {
        let url = "http://10.0.0.5:8080";
        let note = local_first(&Endpoint::Socket("tern-data/tern.sock".into()), url).unwrap();
        assert!(note.contains("tern-data/tern.sock"), "{note}");
        assert!(note.contains("--url http://10.0.0.5:8080"), "{note}");
        let remote =
            Endpoint::Tcp { remote: Remote::parse(url).unwrap(), token: None, ca_file: None };
        assert_eq!(local_first(&remote, url), None);
    }
}
