#!/bin/sh
# Makes the image's base from Debian's packages, without a registry: base.sh FILE.tar [ARCH]
# With SOURCE_DATE_EPOCH, the same packages give the same file (mmdebstrap(1), ENVIRONMENT VARIABLES).
set -eu
trap 'rm -f "$1.new"' EXIT
mkdir -p "$(dirname "$1")"
# With no mirror named, mmdebstrap adds the security updates of a stable release (mmdebstrap(1), DESCRIPTION).
mmdebstrap --quiet --variant=apt --format=tar --architectures="${2:-$(dpkg --print-architecture)}" \
	--include=ca-certificates,softhsm2,sqlite3,passwd \
	--dpkgopt=force-unsafe-io \
	--dpkgopt='path-exclude=/usr/share/man/*' \
	--dpkgopt='path-exclude=/usr/share/locale/*' \
	--dpkgopt='path-exclude=/usr/share/doc/*' \
	--dpkgopt='path-include=/usr/share/doc/*/copyright' \
	--dpkgopt='path-include=/usr/share/doc/chancery/*' \
	--customize-hook='rm -f "$1/etc/hostname" "$1/etc/resolv.conf"' \
	bookworm "$1.new"
mv "$1.new" "$1"
