#!/bin/sh
# Removing the package never deletes keys or data.
set -e
[ -z "${DPKG_ROOT:-}" ] || exit 0
[ ! -d /run/systemd/system ] || systemctl daemon-reload

# Packages up to 0.4.0 owned the configuration file. dpkg remembers that after an upgrade, and deletes the file between these two calls.
settings=/etc/chancery/chancery.yaml kept=/etc/chancery/.chancery.yaml.kept
if [ "$1" = remove ] && [ -e $settings ]; then
	ln -f $settings $kept 2>/dev/null || cp -pf $settings $kept
elif [ "$1" = purge ] && [ -e $kept ]; then
	[ -e $settings ] || cp -p $kept $settings
	rm $kept
fi

# dpkg passes "purge", and rpm the number of versions that remain.
case $1 in
purge | 0)
	echo "The CA's data stays in /var/lib/chancery, /var/lib/chancery-journal, /var/lib/chancery-hsm, /var/backups/chancery and" \
		"/etc/chancery; its keys stay in the HSMs."
	;;
esac
