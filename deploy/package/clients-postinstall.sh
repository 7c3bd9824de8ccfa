#!/bin/sh
# Keeps this version's signing clients beyond the next upgrade, because CI workflows pin their URLs and hashes.
set -e
[ -z "${DPKG_ROOT:-}" ] || exit 0
install -m 0644 -t /var/lib/chancery-clients /usr/share/chancery/clients/chancery-sign_*
