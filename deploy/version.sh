#!/bin/sh
# Prints the version of this checkout: version.sh [deb]
# The file VERSION names the next release, and the commit with the tag vVERSION is that release. Any other commit is VERSION-dev.
# Its package sorts before the release and after all earlier commits (deb-version(7)). The program's version has no date, because
# every use of a key records it.
set -eu
{ read -r next; read -r deb || true; } <VERSION
if [ -n "$deb" ]; then # make dist writes both versions into its archive of the sources
	program=$next
elif [ ! -e .git ]; then
	program=$next-dev deb=$next~git0
else
	changed=$(git status --porcelain --untracked-files=no)
	commit=$(git rev-parse --short=8 HEAD)${changed:+.dirty}
	program=$next-dev+$commit
	deb=$next~git$(TZ=UTC git log -1 --format=%cd --date=format-local:%Y%m%d%H%M%S).$commit
	if [ -z "$changed" ] && git tag --points-at HEAD | grep -qxF "v$next"; then
		program=$next deb=$next
	fi
fi
if [ "${1:-}" = deb ]; then echo "$deb"; else echo "$program"; fi
