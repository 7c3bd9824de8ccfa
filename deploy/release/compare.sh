#!/bin/sh
# Checks that a web site serves the release that this builder has made: compare.sh FOLDER URL
set -eu
folder=$1 url=${2%/}
[ -s "$folder/install.sh" ] || { echo "compare.sh: $folder has no release; run make release first" >&2 && exit 2; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Proofs differ between builders, because each has the checkpoint of the moment at which it was fetched.
(cd "$folder" && find . -type f ! -name '*.proof.json' -printf '%P\n' | sort) >"$work/names"
status=0
while read -r name; do
	if ! curl --fail --silent --show-error --location --output "$work/file" "$url/$(echo "$name" | sed 's/+/%2B/g')"; then
		echo "MISSING: $name"
		status=1
	elif ! cmp -s "$work/file" "$folder/$name"; then
		echo "DIFFERS: $name"
		status=1
	fi
done <"$work/names"

[ $status != 0 ] || echo "$url has all $(wc -l <"$work/names") files of this builder's release."
exit $status
