#!/bin/sh
# Looks for known vulnerabilities: vulncheck.sh GOVULNCHECK PACKAGE...
# VULNDB names a folder with a copy of the database. Every failure of the tool fails, with one exception: outside CI, a machine
# that cannot reach the public database says so and passes.
set -u
tool=$1
shift
if [ -n "${VULNDB:-}" ]; then
	exec "$tool" -db "file://$VULNDB" "$@"
fi
errors=$(mktemp)
trap 'rm -f "$errors"' EXIT
"$tool" "$@" 2>"$errors"
code=$?
cat "$errors" >&2
if [ $code -eq 1 ] && [ -z "${CI:-}" ] && grep -q 'Get "https://vuln.go.dev/' "$errors"; then
	echo "govulncheck: NOT CHECKED, the vulnerability database cannot be reached; set VULNDB to a folder with a copy"
	exit 0
fi
exit $code
