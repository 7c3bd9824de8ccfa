#!/bin/sh
# Installs @TITLE@ @VERSION@. Packages must be signed by the key below, and archives must have the checksums below.
set -eu

usage() {
	cat <<'END'
Usage: sh install.sh [--archive] [--url URL]

With apt or dnf, this script adds Chancery's repository and installs the package. On other Linux systems, it unpacks the
server into /usr/local. On macOS, it installs the clients there. It starts no service, and never upgrades a server.

  --archive   unpack the server into /usr/local, even if apt or dnf is available
  --url URL   download from this mirror of the release
END
}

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
leave_installed() {
	echo "Chancery is already installed, and was not upgraded. To upgrade it, continue with $url/docs/operating/upgrade.html"
	exit 0
}

# The units in /usr/local would override those of the package.
refuse_beside_archive() {
	[ ! -e /usr/local/lib/systemd/system/chancery.service ] ||
		fail "Chancery is installed in /usr/local; first remove it, as $url/docs/operating/install.html#uninstall says"
}

# restore FILE undoes what add_repository did to a file.
restore() {
	if [ -e "$work/before/${1##*/}" ]; then
		$sudo install -m 644 "$work/before/${1##*/}" "$1"
	else
		$sudo rm -f "$1"
	fi
}

# add_repository KEY-FILE SOURCE-FILE CHECK... installs the key, and the standard input as the source. They stay only if the check passes.
add_repository() {
	key_file=$1 source_file=$2
	shift 2
	cat >"$work/source"
	key >"$work/key"
	mkdir "$work/before"
	for file in "$key_file" "$source_file"; do
		[ ! -e "$file" ] || cp "$file" "$work/before"
	done

	$sudo install -D -m 644 "$work/key" "$key_file"
	$sudo install -D -m 644 "$work/source" "$source_file"
	if ! $sudo "$@"; then
		restore "$key_file"
		restore "$source_file"
		fail "could not reach or verify the repository at $url; nothing was changed"
	fi
	echo "Using the repository at $url, in $source_file."
}

install_with_apt() {
	refuse_beside_archive

	# Another repository may be broken, so the check reads only ours.
	add_repository /etc/apt/keyrings/chancery.asc /etc/apt/sources.list.d/chancery.sources \
		apt-get update -qq --error-on=any --no-list-cleanup \
		-o Dir::Etc::SourceList=/etc/apt/sources.list.d/chancery.sources -o Dir::Etc::SourceParts=/dev/null <<END
Types: deb
URIs: $url/apt
Suites: stable
Components: main
Signed-By: /etc/apt/keyrings/chancery.asc
END
	$sudo apt-get update -qq || true

	# After an interrupted installation, the package has another status, and apt finishes it.
	[ "$(dpkg-query -W -f '${db:Status-Status}' chancery 2>/dev/null)" != installed ] || leave_installed
	$sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y --install-recommends chancery chancery-clients </dev/null ||
		fail "apt could not install the package; fix the error above, and run this script again"
}

install_with_dnf() {
	refuse_beside_archive

	# The operator's own lines stay, such as the exclude that holds back upgrades.
	ours='^[[:space:]]*(\[chancery\]|(name|baseurl|gpgcheck|repo_gpgcheck|gpgkey)[[:space:]]*=)'
	kept=$(grep -Esv "$ours" /etc/yum.repos.d/chancery.repo) || true
	add_repository /etc/pki/rpm-gpg/RPM-GPG-KEY-chancery /etc/yum.repos.d/chancery.repo \
		dnf makecache -y --refresh --repo chancery --setopt chancery.skip_if_unavailable=0 <<END
[chancery]
name=@TITLE@
baseurl=$url/rpm
gpgcheck=1
repo_gpgcheck=1
gpgkey=file:///etc/pki/rpm-gpg/RPM-GPG-KEY-chancery
$kept
END

	! rpm --quiet --query chancery || leave_installed
	$sudo dnf install -y --setopt disable_excludes=chancery chancery chancery-clients </dev/null ||
		fail "dnf could not install the package; fix the error above, and run this script again"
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
	if [ -e /usr/bin/chancery ] || [ -e /usr/local/bin/chancery ]; then
		leave_installed
	fi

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
		--url=*) url=${1#*=} ;;
		--url)
			[ $# -ge 2 ] || fail "--url needs the address of a mirror"
			url=$2
			shift
			;;
		-h | --help) usage && exit 0 ;;
		*) fail "unknown argument $1; see sh install.sh --help" ;;
		esac
		shift
	done

	url=${url%/}
	printf '%s\n' "$url" | grep -Eqx 'https?://[^[:space:]#]+' || fail "--url must be an address like https://HOST/PATH, not '$url'"
	[ -z "$warning" ] || echo "WARNING: $warning" >&2

	case $(uname -m) in
	x86_64 | amd64) arch=amd64 ;;
	aarch64 | arm64) arch=arm64 ;;
	*) fail "there is no release for $(uname -m), only for amd64 and arm64" ;;
	esac

	sudo=
	if [ "$(id -u)" != 0 ]; then
		{ has sudo && sudo true; } || fail "run this script as root, or as a user who may use sudo"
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

	if $sudo test -s /var/lib/chancery-journal/intents; then
		echo "Chancery is installed, and this machine has the data of a CA. To start it: sudo systemctl enable --now chancery-hsm chancery"
		echo "Omit chancery-hsm if the configuration file has no hsm.signer."
	else
		echo "Chancery is installed. Next: $url/docs/operating/install.html"
	fi
}

main "$@"
