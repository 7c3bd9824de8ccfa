#!/bin/sh
# Removal stops the CA. During an upgrade, it keeps running until the new version is installed.
set -e
[ -z "${DPKG_ROOT:-}" ] || exit 0

# dpkg passes "remove", and rpm the number of versions that remain.
case $1 in
remove | 0) [ ! -d /run/systemd/system ] || systemctl --quiet disable --now chancery.service chancery-hsm.service ;;
esac
