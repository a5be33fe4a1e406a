#!/usr/bin/env bash
# Builds the Debian package around a binary, and prints the path of the package. Needs dpkg-dev,
# and for a binary of another architecture also qemu-user-static and mmdebstrap.
#   deploy/deb.sh BINARY FOLDER
#   DEB_VERSION=..       default: the version of the binary and the time of the last commit
#   DEB_MAINTAINER=..    "Name <address>" of the package's maintainer
#   DEB_COMPRESSION=..   xz (default), gzip or none
set -euo pipefail
. "$(dirname "$0")/dist/common.sh"
[ $# -eq 2 ] || usage
need dpkg-gencontrol dpkg-dev
binary=$(realpath -e "$1")
mkdir -p "$2"
folder=$(realpath "$2")
own=$tree/deploy/debian
umask 022

# The program writes its own man pages and completions.
architecture=$(architecture_of "$binary")
tern=("$binary")
if ! is_native "$architecture"; then
  qemu=qemu-${qemu_name[$architecture]}-static
  need "$qemu" qemu-user-static
  system=$("$tree/deploy/dist/sysroot.sh" "$architecture")
  tern=("$qemu" -L "$system" "$binary")
fi

# dpkg-shlibdeps would ask for this machine's C library, even if the program runs with an older one.
depends="libc6 (>= $(glibc_of "$binary"))"
for library in $(libraries_of "$binary"); do
  case ${library%%.so*} in
    ld* | libc | libdl | libm | libpthread | librt | libutil) ;;
    libgcc_s) depends+=', libgcc-s1' ;;
    libatomic) depends+=', libatomic1' ;;
    *) fail "The program needs $library. Add its Debian package to $0." ;;
  esac
done

use_time_of_commit
release=$("${tern[@]}" --version | cut -d ' ' -f 2)
version=${DEB_VERSION:-$release+$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y%m%d.%H%M%S)}
maintainer=${DEB_MAINTAINER:-$(sed -n 's/^Maintainer: //p' "$own/control")}

# Debian's tools expect the folder debian/ of a source package.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
root=debian/tern
share=$root/usr/share
doc=$share/doc/tern
mkdir -p "$root/DEBIAN" "$doc" "$share"/{bash-completion/completions,zsh/vendor-completions} \
  "$share/fish/vendor_completions.d"
cp "$own/control" debian/
cat >debian/changelog <<END
tern ($version) unstable; urgency=medium

  * Package Tern $release.

 -- $maintainer  $(date -u -R -d "@$SOURCE_DATE_EPOCH")
END

install -D -m 755 "$binary" "$root/usr/bin/tern"
install -D -m 644 "$own/tern.service" "$root/lib/systemd/system/tern.service"
install -D -m 644 "$own/tern.toml" "$root/etc/tern/tern.toml"
"${tern[@]}" completions bash >"$share/bash-completion/completions/tern"
"${tern[@]}" completions zsh >"$share/zsh/vendor-completions/_tern"
"${tern[@]}" completions fish >"$share/fish/vendor_completions.d/tern.fish"
"${tern[@]}" man --dir "$share/man/man1" >/dev/null
install -m 644 "$tree"/{README,CHANGELOG,SECURITY}.md debian/changelog "$doc"
# Links to files that only the source has become plain text.
perl -0pi -e 's{\[([^][]*)\]\((?!docs/|CHANGELOG|SECURITY|#|\w+://)[^)]*\)}{$1}g' "$doc"/*.md
cp -R --no-preserve=mode "$tree/docs" "$doc"
install -D -m 644 -t "$doc/examples" "$tree"/deploy/{keepalived,nginx,nginx-web}.conf \
  "$tree/deploy/haproxy.cfg"
install -m 644 -t "$doc/examples" "$tree"/deploy/{prometheus/rules.yml,grafana/tern.json}
gzip -9n "$share"/man/man1/* "$doc/changelog"
{
  echo "Tern is under the MIT licence below or, at your choice, under the Apache License 2.0"
  echo "in /usr/share/common-licenses/Apache-2.0. The program also contains the Rust libraries"
  echo "and npm packages that the files Cargo.lock and web/package-lock.json of its source list,"
  echo "each under its own licence."
  echo
  cat "$tree/LICENSE-MIT"
} >"$doc/copyright"

install -m 755 "$own"/{preinst,postinst,prerm,postrm} "$root/DEBIAN"
echo /etc/tern/tern.toml >"$root/DEBIAN/conffiles"
(cd "$root" && find lib usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum >DEBIAN/md5sums)
DEB_HOST_ARCH=$architecture dpkg-gencontrol -P"$root" -DMaintainer="$maintainer" \
  -Vshlibs:Depends="$depends"
package=$folder/tern_${version}_$architecture.deb
dpkg-deb --root-owner-group -Z"${DEB_COMPRESSION:-xz}" --build "$root" "$package" >/dev/null
echo "$package"
