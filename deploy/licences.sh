#!/bin/sh
# Prints the licences and notices of all code of others in some programs: licences.sh PACKAGE...
# GOOS and GOARCH choose the platform. A module without a licence file is an error.
set -eu
export LC_ALL=C

# notices NAME FOLDER [SUBFOLDER...] prints those files of a module and of its linked packages.
notices() {
	name=$1 top=$2
	shift
	files=$(find "$@" -maxdepth 1 -type f ! -name '*.go' \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) | sort -u)
	if [ -z "$files" ]; then
		echo "licences.sh: $name has no licence file in $top" >&2
		exit 1
	fi
	echo "$files" | while read -r file; do
		printf '\n======== %s: %s\n\n' "$name" "${file#"$top"/}"
		cat "$file"
	done
}

echo "Code of others in Chancery. \"go mod download MODULE@VERSION\" fetches the sources of each module."
echo "SQLite is in the public domain. The console's htmx is under the licence 0BSD, and Go's standard library under BSD-3-Clause."
go=$(go env GOROOT)
[ ! -e "$go/LICENSE" ] || notices "$(go env GOVERSION)" "$go" # distributions move that file
if go list -deps "$@" | grep -qx chancery/web/console/kit; then
	notices "the console's pdf.js and font" web/console/licences
	notices "the manual's MiniSearch" web/manual/static
fi
linked=$(go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}}|{{.Dir}}|{{$.Dir}}{{end}}{{end}}' "$@")
IFS='
'
for module in $(echo "$linked" | cut -d'|' -f1,2 | sort -u); do
	# shellcheck disable=SC2046 # one folder a line
	notices "${module%|*}" "${module#*|}" $(echo "$linked" | grep -F "$module|" | cut -d'|' -f3)
done
