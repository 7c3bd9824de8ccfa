#!/bin/sh
# Checks the variables of make release before anything is compiled: docs/developing/releasing.md.
set -eu
fail() {
	echo "make release: $1; see docs/developing/releasing.md" >&2
	exit 2
}

# The address is written into scripts and configuration files.
printf '%s\n' "$RELEASE_URL" | grep -Eqx 'https?://[A-Za-z0-9._:-]+(/[A-Za-z0-9._~/-]+)?' ||
	fail "RELEASE_URL must be an address like https://HOST/PATH, without a user name, query or special characters"

if [ -z "${RELEASE_CA_URL:-}" ]; then
	# A hosted workflow with a missing variable must not publish a test.
	[ -z "${RELEASE_TOKEN:-}${RELEASE_TRUST:-}" ] || fail "RELEASE_CA_URL is not set, although RELEASE_TOKEN or RELEASE_TRUST is"
	exit 0
fi

[ -n "${RELEASE_TOKEN:-}" ] || fail "RELEASE_TOKEN must hold this builder's API token"
[ -n "${RELEASE_AUDITOR_TOKEN:-}" ] || fail "RELEASE_AUDITOR_TOKEN must hold an auditor's API token, which fetches the proofs"
case $RELEASE_URL in
https://*) ;;
*) fail "RELEASE_URL must be the https address at which the release will be published" ;;
esac
for file in root.pem audit-log-id witnesses.policy; do
	[ -s "${RELEASE_TRUST:-deploy/release/trust}/$file" ] || fail "${RELEASE_TRUST:-deploy/release/trust}/$file is missing"
done
