#!/bin/sh
# Prints the version of these sources: version.sh [deb]
# The file VERSION names the next release, and the commit with the tag vVERSION is that release. Any other commit is VERSION-dev.
# Its package sorts before the release and after all earlier commits (deb-version(7)). The program's version has no date, because
# every use of a key records it.
set -eu
export LC_ALL=C
fail() {
	echo "version.sh: $1" >&2
	exit 1
}
next=$(sed -n 1p VERSION | tr -cd '[:graph:]')
deb=$(sed -n 2p VERSION | tr -cd '[:graph:]')

# git archive fills these in (gitattributes(5), export-subst).
# shellcheck disable=SC2016
commit='$Format:%H$' time='$Format:%ct$' tags='$Format:%(describe:tags)$' changed=
if [ -e .git ] && command -v git >/dev/null; then
	changed=$(git status --porcelain --untracked-files=normal) # files that git does not know are compiled and packed too
	commit=$(git rev-parse HEAD)
	time=$(git log -1 --format=%ct)
	tags=$(git tag --points-at HEAD)
fi
number='[0-9]+\.[0-9]+\.[0-9]+'
released=$(echo "$tags" | grep -Ex "v$number" || true)

if [ -n "$deb" ]; then # make dist writes both versions into its archive of the sources
	program=$next
elif ! echo "$next" | grep -Eqx "$number"; then
	fail "the file VERSION must hold three numbers, such as 1.2.0, not '$next'"
elif [ -n "$released" ] && [ -z "$changed" ]; then
	[ "$released" = "v$next" ] || fail "this commit has the tag $released, but the file VERSION says $next"
	program=$next deb=$next
elif [ "${commit#\$}" = "$commit" ]; then
	commit=$(printf %.8s "$commit")${changed:+.dirty}
	program=$next-dev+$commit deb=$next~git$(date -u -d "@$time" +%Y%m%d%H%M%S).$commit
else
	program=$next-dev deb=$next~git0
fi
if [ "${1:-}" = deb ]; then echo "$deb"; else echo "$program"; fi
