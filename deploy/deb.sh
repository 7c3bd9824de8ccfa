#!/bin/sh
# Packs what `make build-optimized` made: deb.sh VERSION FILE.
set -e
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
umask 022
sh deploy/install.sh /usr "$root"
rm -r "$root/usr/share/doc/chancery/examples"
strip --strip-unneeded "$root"/usr/bin/*
install -D -m 640 deploy/chancery.yaml "$root/etc/chancery/chancery.yaml"
mkdir "$root/DEBIAN"
for script in postinst prerm postrm; do
	install -m 755 deploy/debian/$script "$root/DEBIAN/$script"
done
cat >"$root/usr/share/doc/chancery/copyright" <<END
Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/
Upstream-Name: Chancery
Comment: The programs contain code of others, under the licences in third-party.txt.

Files: *
Copyright: 2026 the Chancery authors
License: Apache-2.0
 On Debian systems the full text of the Apache License 2.0 is in
 /usr/share/common-licenses/Apache-2.0.
END
# The C library must be as new as the one that the programs were linked with.
libc=$(objdump -T bin/chancery bin/chancery-hsm | grep -o 'GLIBC_[0-9.]*' | sort -uV | tail -n 1)
maintainer="Chancery developers <chancery@example.invalid>"
mkdir -p "$root/usr/share/lintian/overrides"
cat >"$root/usr/share/lintian/overrides/chancery" <<END
# One file each, to be copied to build machines and to auditors.
chancery: statically-linked-binary [usr/bin/chancery-sign]
chancery: statically-linked-binary [usr/bin/chancery-verify]
END
gzip -9n >"$root/usr/share/doc/chancery/changelog.gz" <<END
chancery ($1) unstable; urgency=medium

  * Built from the sources of this version; CHANGELOG.md there says what is new.

 -- $maintainer  $(date -uR -d "@${SOURCE_DATE_EPOCH:-$(date +%s)}")
END
echo /etc/chancery/chancery.yaml >"$root/DEBIAN/conffiles"
cat >"$root/DEBIAN/control" <<END
Package: chancery
Version: $1
Architecture: $(dpkg --print-architecture)
Maintainer: $maintainer
Installed-Size: $(du -sk --exclude=DEBIAN "$root" | cut -f1)
Section: net
Priority: optional
Depends: libc6 (>= ${libc#GLIBC_}), passwd
Recommends: softhsm2, ca-certificates
Suggests: postgresql, fonts-noto-cjk
Description: private certificate authority with keys in HSMs
 Keys in a cluster of PKCS#11 HSMs, enrolment by ACME and an API, signatures
 for documents and programs, and a tamper-evident ledger of every use of a key.
END
(cd "$root" && find usr -type f -exec md5sum {} + | LC_ALL=C sort -k2 >DEBIAN/md5sums)
dpkg-deb --root-owner-group -Zgzip -z1 --build "$root" "$2" >/dev/null
