#!/bin/sh
# Deletes the copies of the signing clients. dpkg passes "purge", and rpm the number of versions that remain.
set -e
[ -z "${DPKG_ROOT:-}" ] || exit 0
case $1 in
purge | 0) [ ! -d /var/lib/chancery-clients ] || find /var/lib/chancery-clients -delete ;;
esac
