#!/bin/sh
# Creates the users and folders of the server and the signer. The first installation starts nothing, because `chancery init` writes
# the configuration and creates the CA; an upgrade restarts the services that are running.
# Installations without the package run this script as prepare.sh.
set -e
[ -z "${DPKG_ROOT:-}" ] || exit 0

# dpkg passes "configure" and any earlier version (Debian Policy 6.5). rpm passes the number of installed versions (rpm-scriptlets(7)).
case "${1:-1}" in
configure) upgrade=${2:+yes} ;;
1) upgrade= ;;
[2-9]) upgrade=yes ;;
*) exit 0 ;;
esac

# dpkg and rpm pass an argument, and prepare.sh gets none.
if [ $# -gt 0 ] && [ -e /usr/local/lib/systemd/system/chancery.service ]; then
	echo "WARNING: another Chancery is installed in /usr/local, and its units override those of this package." \
		"Remove it, as /usr/share/doc/chancery/docs/operating/install.md#uninstall says." >&2
fi

getent passwd chancery >/dev/null || useradd --system --home-dir /var/lib/chancery --shell /usr/sbin/nologin chancery
install -d -m 0750 -o root -g chancery /etc/chancery /etc/chancery/credentials
for folder in /var/lib/chancery /var/lib/chancery-journal /var/backups/chancery; do
	[ -e "$folder" ] || install -d -m 0700 -o chancery -g chancery "$folder"
done

# The package does not own the configuration file, so an upgrade never asks about it and a removal never deletes it.
rm -f /etc/chancery/.chancery.yaml.kept
[ ! -e /etc/chancery/chancery.yaml ] || chgrp chancery /etc/chancery/chancery.yaml

# The signer shares the server's group, for its socket and its journals. Its further group is for what the server must not see.
getent group chancery-hsm >/dev/null || groupadd --system chancery-hsm
getent passwd chancery-hsm >/dev/null ||
	useradd --system --gid chancery --home-dir /var/lib/chancery-hsm --shell /usr/sbin/nologin chancery-hsm
usermod -aG chancery-hsm chancery-hsm
install -d -m 0750 -o root -g chancery-hsm /etc/chancery/pins
if [ ! -e /var/lib/chancery-hsm ]; then
	install -d -m 0750 -o chancery-hsm -g chancery /var/lib/chancery-hsm /var/lib/chancery-hsm/journals
	install -d -m 0700 -o chancery-hsm -g chancery /var/lib/chancery-hsm/private
fi

# On Debian, SoftHSM's tokens belong to this group, which SoftHSM's package creates if it does not exist yet. Its members can rename and
# add tokens, so the server is a member only until the signer has taken its place. Elsewhere, chancery-softhsm-token adds the member.
if [ -e /etc/debian_version ]; then
	getent group softhsm >/dev/null || groupadd --system softhsm
	id -nG chancery-hsm | tr ' ' '\n' | grep -qx softhsm || usermod -aG softhsm chancery
fi

[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload

# The signer serves only a server of its own version, so the two restart together.
running=
for unit in chancery.service chancery-hsm.service; do
	if systemctl --quiet is-active $unit; then
		running="$running $unit"
	fi
done
if [ -n "$upgrade" ] && [ -n "$running" ]; then
	# Debian's wrapper obeys the administrator's policy-rc.d.
	restart=$(command -v deb-systemd-invoke || echo systemctl)
	# shellcheck disable=SC2086 # one argument for each unit
	"$restart" restart $running
fi
