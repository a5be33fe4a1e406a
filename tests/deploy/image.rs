//! Reads `deploy/Dockerfile`, and builds its final stage in a temporary folder. The test binary is
//! used in place of the binary that the Dockerfile's build stage would compile. An unknown
//! Dockerfile instruction fails the test.
//!
//! Source: Docker's Dockerfile reference.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use super::{BINARY, output_of, root, text_of};

/// The files and the configuration of the container image.
pub(super) struct Image {
    folder: tempfile::TempDir,
    pub(super) environment: BTreeMap<String, String>,
    /// The numeric user ID and group ID.
    pub(super) user: (u32, u32),
    pub(super) entrypoint: Vec<String>,
    pub(super) arguments: Vec<String>,
    pub(super) health_check: Vec<String>,
    /// The exposed ports, like `1700/udp` and `1883/tcp`.
    pub(super) ports: Vec<String>,
    /// The path of the volume in a container.
    pub(super) volume: String,
}

impl Image {
    /// Returns the container image. Concurrent tests share one container image, so that the large
    /// Tern binary is copied only once.
    pub(super) fn shared() -> Arc<Self> {
        static BUILT: Mutex<Weak<Image>> = Mutex::new(Weak::new());
        let mut built = BUILT.lock().unwrap_or_else(PoisonError::into_inner);
        let image = built.upgrade().unwrap_or_else(|| Arc::new(Self::build()));
        *built = Arc::downgrade(&image);
        image
    }

    /// Returns the folder that becomes `/` in a container.
    pub(super) fn root(&self) -> PathBuf {
        self.folder.path().join("last")
    }

    fn build() -> Self {
        let mut image = Self {
            folder: tempfile::tempdir().unwrap(),
            environment: BTreeMap::new(),
            user: (0, 0),
            entrypoint: Vec::new(),
            arguments: Vec::new(),
            health_check: Vec::new(),
            ports: Vec::new(),
            volume: String::new(),
        };
        let text = text_of("deploy/Dockerfile").replace("\\\n", " ");
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        let lines: Vec<_> = lines.map(|line| line.split_once(' ').unwrap()).collect();
        let last = lines.iter().rposition(|line| *line == ("FROM", "scratch")).unwrap();
        for (word, rest) in &lines[..last] {
            if *word == "RUN" && !rest.starts_with("cargo build ") {
                let folder = format!(" {}/", image.folder.path().display());
                let line = rest.replace(" /", &folder).replace("target/release/tern", BINARY);
                output_of(Command::new("sh").args(["-c", &line]).current_dir(root()));
            }
        }
        for (word, rest) in &lines[last + 1..] {
            image.follow(word, rest);
        }
        // Create the mount points that a container engine would create.
        for folder in ["proc", "var/run/secrets/kubernetes.io/serviceaccount"] {
            fs::create_dir_all(image.root().join(folder)).unwrap();
        }
        for file in ["etc/hosts", "etc/resolv.conf"] {
            fs::write(image.root().join(file), "").unwrap();
        }
        image
    }

    /// Executes one instruction from the Dockerfile's final stage.
    fn follow(&mut self, word: &str, rest: &str) {
        // The container image has no shell, so the Dockerfile must write its commands in exec form
        // (as JSON arrays).
        let list = |text: &str| serde_json::from_str::<Vec<String>>(text).unwrap();
        match word {
            "COPY" => self.copy(&rest.split(' ').collect::<Vec<_>>()),
            "USER" => self.user = owner(rest),
            "ENV" => {
                let pairs = rest.split(' ').map(|pair| pair.split_once('=').unwrap());
                self.environment.extend(pairs.map(|(name, value)| (name.into(), value.into())));
            }
            "VOLUME" => self.volume = rest.to_owned(),
            "EXPOSE" => {
                for ports in rest.split(' ') {
                    let (range, protocol) = ports.split_once('/').unwrap_or((ports, "tcp"));
                    let (first, last) = range.split_once('-').unwrap_or((range, range));
                    let range = first.parse::<u16>().unwrap()..=last.parse().unwrap();
                    self.ports.extend(range.map(|port| format!("{port}/{protocol}")));
                }
            }
            "HEALTHCHECK" => self.health_check = list(rest.split_once("CMD ").unwrap().1),
            "ENTRYPOINT" => self.entrypoint = list(rest),
            "CMD" => self.arguments = list(rest),
            _ => panic!("the test does not know the instruction {word}"),
        }
    }

    /// Executes a `COPY` instruction by moving a folder from the Dockerfile's build stage into the
    /// container image.
    fn copy(&self, words: &[&str]) {
        let ["--from=build", options @ .., from, to] = words else { panic!("COPY {words:?}") };
        let to: PathBuf = self.root().join(&to[1..]).components().collect();
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        fs::rename(self.folder.path().join(&from[1..]), &to).unwrap();
        for option in options {
            let (user, group) = owner(option.strip_prefix("--chown=").unwrap());
            std::os::unix::fs::chown(&to, Some(user), Some(group)).unwrap();
        }
    }
}

fn owner(text: &str) -> (u32, u32) {
    let (user, group) = text.split_once(':').unwrap();
    (user.parse().unwrap(), group.parse().unwrap())
}

#[test]
fn the_build_gets_the_workspace_and_a_compiler_that_is_new_enough() {
    let (ignore, workspace) = (text_of(".dockerignore"), text_of("Cargo.toml"));
    let taken: Vec<_> = ignore.lines().filter_map(|line| line.strip_prefix('!')).collect();
    let members = workspace.split_once("members = [").unwrap().1.split_once(']').unwrap().0;
    let tops = members.split('"').skip(1).step_by(2).map(|path| path.split('/').next().unwrap());
    let scripts = ["deploy/image.sh", "deploy/dist/common.sh"];
    for needed in tops.chain(["Cargo.toml", "Cargo.lock", "docs", "web"]).chain(scripts) {
        assert!(taken.contains(&needed), ".dockerignore leaves out {needed}");
    }
    let compiler = format!("FROM rust:{}-", env!("CARGO_PKG_RUST_VERSION"));
    assert!(text_of("deploy/Dockerfile").contains(&compiler), "{compiler}");
}

#[test]
fn the_oci_archive_takes_its_settings_from_the_dockerfile() {
    let mut jq = Command::new("jq");
    jq.args(["--raw-input", "--slurp", "-f", "deploy/dist/dockerfile.jq", "deploy/Dockerfile"]);
    let config = output_of(jq.current_dir(root()));
    let config: serde_json::Value = serde_json::from_str(&config).unwrap();
    assert_eq!(config["Entrypoint"][0], "tern");
    assert_eq!(config["Healthcheck"]["Interval"].as_u64(), Some(10_000_000_000));
    assert!(config["ExposedPorts"]["6909/tcp"].is_object(), "{config}");
}
