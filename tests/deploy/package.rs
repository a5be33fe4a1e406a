//! Builds a Debian package that contains the test build of `tern`, and checks the package's
//! contents. Also tests the package's shell completions and man pages.

use std::fs;
use std::path::Path;
use std::process::Command;

use tests::Tern;
use tests::process::plain;

use super::{BINARY, output_of, root};

/// Checks that the pages in `folder` link only to files that the package has.
fn assert_links_resolve(folder: &Path) {
    let pages = output_of(Command::new("find").arg(folder).args(["-name", "*.md"]));
    for page in pages.lines().map(Path::new) {
        for link in fs::read_to_string(page).unwrap().split("](").skip(1) {
            let file = link.split(['#', ')']).next().unwrap();
            let is_there = file.contains("://") || page.parent().unwrap().join(file).exists();
            assert!(is_there, "{} links to {file}", page.display());
        }
    }
}

#[test]
#[ignore = "second tier: needs dpkg-dev"]
fn the_package_has_all_that_a_server_needs() {
    let folder = tempfile::tempdir().unwrap();
    let mut build = plain(&root().join("deploy/deb.sh"));
    let package = output_of(build.arg(BINARY).arg(folder.path()).env("DEB_COMPRESSION", "none"));
    let (package, files) = (package.trim(), folder.path().join("files"));
    let dpkg = |words: &[&str]| output_of(Command::new("dpkg-deb").args(words));
    dpkg(&["--raw-extract", package, files.to_str().unwrap()]);

    let version = dpkg(&["--field", package, "Version"]);
    assert!(version.starts_with(concat!(env!("CARGO_PKG_VERSION"), "+")), "{version}");
    assert!(dpkg(&["--field", package, "Depends"]).starts_with("adduser, libc6 (>= "));
    let listed = dpkg(&["--contents", package]);
    assert!(listed.lines().all(|line| line.contains(" root/root ")), "{listed}");
    assert!(!listed.contains("./var"), "dpkg would remove a data folder that the package has");
    for file in [
        "lib/systemd/system/tern.service",
        "usr/share/doc/tern/CHANGELOG.md",
        "usr/share/doc/tern/SECURITY.md",
        "usr/share/doc/tern/copyright",
        "usr/share/doc/tern/docs/internals/architecture.md",
        "usr/share/doc/tern/docs/start/install.md",
        "usr/share/doc/tern/examples/haproxy.cfg",
        "usr/share/doc/tern/examples/keepalived.conf",
        "usr/share/doc/tern/examples/nginx.conf",
        "usr/share/doc/tern/examples/rules.yml",
        "usr/share/fish/vendor_completions.d/tern.fish",
        "usr/share/man/man1/tern.1.gz",
        "usr/share/man/man1/tern-device-add.1.gz",
        "usr/share/zsh/vendor-completions/_tern",
    ] {
        assert!(fs::metadata(files.join(file)).is_ok_and(|file| file.len() > 100), "{file}");
    }
    assert_links_resolve(&files.join("usr/share/doc/tern"));
    for script in ["preinst", "postinst", "prerm", "postrm"] {
        output_of(Command::new("sh").arg("-n").arg(files.join("DEBIAN").join(script)));
    }
    let conffiles = fs::read_to_string(files.join("DEBIAN/conffiles")).unwrap();
    assert_eq!(conffiles, "/etc/tern/tern.toml\n");

    let complete = "source $0; COMP_WORDS=(tern device imp) COMP_CWORD=2; _tern tern imp device; \
                    echo ${COMPREPLY[@]}";
    let script = files.join("usr/share/bash-completion/completions/tern");
    assert_eq!(output_of(Command::new("bash").args(["-c", complete]).arg(script)), "import\n");
    let config = files.join("etc/tern/tern.toml");
    let arguments = ["--config", config.to_str().unwrap()];
    let tern = Tern::start(&files.join("usr/bin/tern"), "EU868", &arguments);
    assert_eq!(tern.json(&["health"])["ready"], true);
}

#[test]
#[ignore = "second tier: needs root and Debian's packages, to boot a fresh system"]
fn the_manuals_commands_for_root_install_a_service() {
    let binary = std::env::var("TERN_RELEASE").unwrap_or_else(|_| BINARY.to_owned());
    output_of(Command::new(root().join("deploy/installed.sh")).arg("page").env("BINARY", binary));
}

#[test]
fn the_examples_in_the_configuration_file_are_settings() {
    let text = super::text_of("deploy/debian/tern.toml");
    let is_example = |rest: &&str| !rest.starts_with(' ');
    let lines = text.lines().map(|line| line.strip_prefix('#').filter(is_example).unwrap_or(line));
    let mut source = settings::RawSettings::defaults();
    source.add_toml("tern.toml", &lines.collect::<Vec<_>>().join("\n")).unwrap();
    assert_eq!(source.finish().unwrap().serve.cluster.name, "n2@192.168.0.12");
}

#[test]
fn each_command_has_a_man_page_with_its_examples() {
    let man = |words: &[&str]| plain(Path::new(BINARY)).arg("man").args(words).output().unwrap();
    let page = String::from_utf8(man(&["device", "add"]).stdout).unwrap();
    assert!(page.contains(".TH tern-device-add 1 "), "{page}");
    assert!(page.contains("\n.nf\nExamples:\n  tern device add 70b3d57ed0001234"), "{page}");
    let wrong = man(&["device", "ad"]);
    let said = String::from_utf8_lossy(&wrong.stderr);
    assert!(!wrong.status.success() && said.contains("see `tern device --help`"), "{said}");
}

#[test]
fn the_health_check_fails_without_a_node() {
    let folder = tempfile::tempdir().unwrap();
    let mut check = plain(Path::new(BINARY));
    let output = check.args(["health", "--live", "--data"]).arg(folder.path()).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
}
