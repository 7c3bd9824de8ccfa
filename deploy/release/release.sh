#!/bin/sh
# Turns the unsigned files of make dist into a signed release: release.sh VERSION DIST FOLDER
# Two builders run this at the same time, and each signature waits for the other builder. So whatever is signed must not depend on the
# builder, its folder or the time.
set -eu
version=$1 dist=$2 output=$3
here=$(dirname "$0")
umask 022
export TZ=UTC LC_ALL=C
PATH=$PWD/bin:$PATH

# The release gets its name only when it is complete.
site=$output.incomplete
work=$(mktemp -d)
rm -rf "$site" "$output"
mkdir -p "$site/keys" "$site/download"

# shellcheck source=deploy/release/ca.sh
. "$here/ca.sh"
# shellcheck source=deploy/release/repositories.sh
. "$here/repositories.sh"
trap 'stop_test_ca; rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM

# fill TEMPLATE prints a template of this folder with the release's values.
fill() {
	sed -e "s|@URL@|$RELEASE_URL|g" -e "s|@VERSION@|$version|g" -e "s|@TITLE@|$title|g" -e "s|@WARNING@|$warning|g" \
		-e "/^@KEY@\$/{r $site/keys/packages.asc" -e 'd;}' \
		-e "/^@DOWNLOADS@\$/{r $work/downloads.html" -e 'd;}' \
		-e "/^@CHECKSUMS@\$/{r $work/archive-checksums" -e 'd;}' "$here/$1"
}

if [ -n "${RELEASE_CA_URL:-}" ]; then
	title=Chancery warning=
	use_ca "$RELEASE_CA_URL" "$RELEASE_TOKEN" "$RELEASE_AUDITOR_TOKEN" "${RELEASE_TRUST:-$here/trust}"
else
	title="Chancery (test release)"
	warning="This is a test release. One builder made it, and a throwaway CA signed it. Do not use it in production."
	echo "$warning" >"$site/TEST-RELEASE.txt"
	start_test_ca
fi
check_keys
export_keys "$site/keys"

echo "signing the repositories"
apt_repository "$site/apt"
rpm_repository "$site/rpm"
helm_repository "$site/helm"

find "$dist" -maxdepth 1 -type f ! -name '*.deb' ! -name '*.rpm' ! -name SHA256SUMS -exec cp -t "$site/download" {} +
(cd "$site/download" && sha256sum -- *.tar.gz) >"$work/archive-checksums"
fill install.sh >"$site/install.sh"

# Users keep their downloads in one folder, so the list has no paths.
(cd "$site" && sha256sum download/* apt/pool/* rpm/packages/* install.sh) | sed 's|  .*/|  |' >"$work/SHA256SUMS"
cp "$work/SHA256SUMS" "$site/download"
sign_with_openpgp "$site/download/SHA256SUMS"

(cd "$site" && find download apt/pool rpm/packages -type f | sort | sed 's|\(.*\)/\(.*\)|<li><a href="\1/\2">\2</a></li>|; s|+|%2B|') \
	>"$work/downloads.html"
fill index.html >"$site/index.html"

echo "signing each file, and collecting the proofs"
attest "$site"

# The packages have the same manual, so its pages need no signatures.
chancery docs --site "$site/docs" >/dev/null
find "$site" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
mv "$site" "$output"
echo "$title $version is in $output, to be served at $RELEASE_URL. $warning"
