#!/bin/sh
# Installs @TITLE@ @VERSION@: sh install.sh [--archive] [--url URL]
#
# With apt or dnf, it adds Chancery's repository and installs the package, which they verify with the key below. On other Linux systems,
# or with --archive, it unpacks the server into /usr/local. On macOS, it installs the clients there. Archives must have the checksums
# below. It starts no service, and does not upgrade an installed server. --url names a mirror.
set -eu

key() {
	cat <<'END'
@KEY@
END
}

checksums() {
	cat <<'END'
@CHECKSUMS@
END
}

fail() {
	echo "install.sh: $1" >&2
	exit 1
}

has() { command -v "$1" >/dev/null 2>&1; }

# An upgrade migrates the database, so it must be a deliberate step.
stop_if_installed() {
	[ -e /usr/bin/chancery ] || [ -e /usr/local/bin/chancery ] || return 0
	echo "Chancery is already installed, and was left unchanged. To upgrade it, follow $url/docs/operating/upgrade.html"
	exit 0
}

install_with_apt() {
	key >"$work/key"
	printf '%s\n' "Types: deb" "URIs: $url/apt" "Suites: stable" "Components: main" "Signed-By: /etc/apt/keyrings/chancery.asc" \
		>"$work/chancery.sources"
	$sudo install -D -m 644 "$work/key" /etc/apt/keyrings/chancery.asc
	$sudo install -D -m 644 "$work/chancery.sources" /etc/apt/sources.list.d/chancery.sources

	# Another repository may be broken, but ours must verify.
	if ! $sudo apt-get update -qq --error-on=any --no-list-cleanup \
		-o Dir::Etc::SourceList=/etc/apt/sources.list.d/chancery.sources -o Dir::Etc::SourceParts=/dev/null; then
		dpkg-query -W chancery >/dev/null 2>&1 || $sudo rm /etc/apt/sources.list.d/chancery.sources
		fail "apt could not reach or verify the repository at $url/apt; nothing was installed"
	fi
	$sudo apt-get update -qq || true

	stop_if_installed
	$sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y --install-recommends chancery
}

install_with_dnf() {
	key >"$work/key"
	printf '%s\n' "[chancery]" "name=@TITLE@" "baseurl=$url/rpm" "gpgcheck=1" "repo_gpgcheck=1" \
		"gpgkey=file:///etc/pki/rpm-gpg/RPM-GPG-KEY-chancery" >"$work/chancery.repo"
	$sudo install -D -m 644 "$work/key" /etc/pki/rpm-gpg/RPM-GPG-KEY-chancery
	$sudo install -D -m 644 "$work/chancery.repo" /etc/yum.repos.d/chancery.repo

	stop_if_installed
	$sudo dnf install -y chancery
}

# fetch NAME downloads an archive, verifies it, and unpacks it into the work folder.
fetch() {
	wanted=$(checksums | awk -v file="$1.tar.gz" '$2 == file { print $1 }')
	[ -n "$wanted" ] || fail "this release has no $1.tar.gz"

	address=$url/download/$(echo "$1" | sed 's/+/%2B/').tar.gz
	curl --fail --silent --show-error --location --retry 3 --output "$work/archive" "$address" ||
		fail "$address could not be downloaded; if there is a newer release, download install.sh again"
	found=$(if has sha256sum; then sha256sum; else shasum -a 256; fi <"$work/archive" | cut -c1-64)
	[ "$found" = "$wanted" ] || fail "$1.tar.gz has the SHA-256 $found instead of $wanted; nothing was installed"
	tar -xzf "$work/archive" -C "$work"
}

install_server_archive() {
	stop_if_installed
	name=chancery_${version}_linux-$arch
	fetch "$name"
	"$work/$name/bin/chancery" version >/dev/null || fail "the server does not run here; it needs glibc 2.34 or newer"

	$sudo tar -xzf "$work/archive" -C /usr/local --strip-components=1 --no-overwrite-dir
	$sudo sh /usr/local/share/doc/chancery/examples/prepare.sh
}

install_clients() {
	fetch "chancery_${version}_darwin-$arch"
	fetch "chancery-sign_${version}_darwin-$arch"
	$sudo mkdir -p /usr/local/bin
	$sudo install -m 755 "$work"/chancery*_darwin-*/chancery* /usr/local/bin
}

# Nothing runs before the last line, so a download that is cut short does nothing.
main() {
	url='@URL@' version='@VERSION@' warning='@WARNING@' archive=
	while [ $# -gt 0 ]; do
		case $1 in
		--archive) archive=yes ;;
		--url)
			[ $# -ge 2 ] || fail "--url needs the address of a mirror"
			url=${2%/}
			shift
			;;
		*) fail "usage: sh install.sh [--archive] [--url URL]" ;;
		esac
		shift
	done
	[ -z "$warning" ] || echo "WARNING: $warning" >&2

	case $(uname -m) in
	x86_64 | amd64) arch=amd64 ;;
	aarch64 | arm64) arch=arm64 ;;
	*) fail "there is no release for $(uname -m), only for amd64 and arm64" ;;
	esac

	sudo=
	if [ "$(id -u)" != 0 ]; then
		has sudo || fail "run this script as root, or install sudo"
		sudo=sudo
	fi
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT

	case $(uname -s) in
	Darwin) install_clients ;;
	Linux)
		if [ -z "$archive" ] && has apt-get && [ -e /etc/debian_version ]; then
			install_with_apt
		elif [ -z "$archive" ] && has dnf; then
			install_with_dnf
		else
			install_server_archive
		fi
		;;
	*) fail "this script is for Linux and macOS; the clients for Windows are at $url/" ;;
	esac
	echo "Chancery is installed. Next: $url/docs/operating/install.html"
}

main "$@"
