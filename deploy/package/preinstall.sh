#!/bin/sh
# Refuses an upgrade that needs a step first, before the package changes anything.
#
# `chancery config check --upgrade` of the new version decides which steps are required, and explains them. That program is not unpacked
# yet, so this script asks the installed program for the configuration, and only recognizes that a required step may apply.
# TestPackageRefusesWhatTheCheckRequires in cmd/internal/upgrade keeps the two in agreement.
set -eu
[ -z "${DPKG_ROOT:-}" ] || exit 0

# dpkg passes "upgrade" (Debian Policy 6.5). rpm passes the number of versions that will be installed (rpm-scriptlets(7)).
case $1 in
upgrade | [2-9]) ;;
*) exit 0 ;;
esac
[ "${CHANCERY_UPGRADE_CHECKED:-}" != yes ] || exit 0

installed=/usr/bin/chancery
configuration=/etc/chancery/chancery.yaml
[ -x $installed ] || exit 0
[ -e $configuration ] || exit 0 # init has not run yet

refuse() {
	cat >&2 <<END
Chancery was not upgraded, and nothing was changed: $1.
Run "chancery config check --upgrade" of the new version, and take the steps that it requires;
see /usr/share/doc/chancery/docs/operating/upgrade.md. If this refusal remains although the check passes,
repeat the upgrade with CHANCERY_UPGRADE_CHECKED=yes in the environment.
END
	exit 1
}

# From these releases, required steps depend on the database. The first of them had no version number.
version=$($installed version | sed -n '1s/^chancery version //p')
case $version in
0.[0-3].* | [!0-9]*) refuse "only the new version can tell whether a CA of version $version needs a step first" ;;
0.[45].*) old=yes ;;
*) old= ;;
esac

if ! settings=$($installed config show); then
	[ -z "$old" ] || refuse "the configuration could not be read"
	exit 0
fi

# setting KEY prints a value. The columns are the key, its value and its source.
setting() { printf '%s\n' "$settings" | awk -F '\t|  +' -v key="$1" '$1 == key { print $2 }'; }

# in_file KEY succeeds if the configuration file sets the key, or something below it.
in_file() { printf '%s\n' "$settings" | awk -F '\t|  +' -v key="$1" 'index($1, key) == 1 && $NF ~ /, line / && $2 != "[]"' | grep -q .; }

journal=$(setting ledger.journal)
[ -e "$journal" ] || exit 0 # there is no CA yet

! in_file signing.workloads || refuse "the setting signing.workloads is no longer supported"

database=$(setting database)
case $database in
sqlite:*) exit 0 ;;
esac

in_file ledger.secret || [ -e "$journal.secret" ] || refuse "this node has no database secret"

# The hosts are in the URL's authority and in its parameter host, each a list.
hosts=$({
	printf '%s\n' "$database" | sed -E 's|^[^/]*//([^/?]*@)?([^/?]*).*|\2|'
	printf '%s\n' "$database" | sed -nE 's/.*[?&]host=([^&]*).*/\1/p'
} | tr , '\n' | sed -E 's/:[0-9]+$//')
if [ -n "$old" ] && printf '%s\n' "$hosts" | grep -Eqv '^($|/|%2[Ff]|@|localhost$|127\.[0-9.]+$|\[::1\]$)'; then
	case $database in
	*[?\&]sslmode=*) ;;
	*) refuse "the remote database will need verified TLS, and its URL has no sslmode" ;;
	esac
fi
