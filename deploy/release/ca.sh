# The steps of release.sh that talk to the CA. It has two keys, each of which signs only what two builders have sent.
# shellcheck shell=sh disable=SC2154 # release.sh sets work, here and version
package_key=packages file_key=release
second_token= test_ca_pid=

# A type of our own: in-toto's Release predicate is for one statement about all files of a release, not for one statement a file.
predicate_type=urn:chancery:release:v1

fail() {
	echo "make release: $1" >&2
	exit 1
}

# use_ca URL BUILDER-TOKEN AUDITOR-TOKEN TRUST-FOLDER. The user's own logins and settings stay out of it.
use_ca() {
	auditor_token=$3 trust=$4
	for variable in $(env | sed -n 's/^\(CHANCERY_[A-Z0-9_]*\)=.*/\1/p'); do
		unset "$variable"
	done
	export CHANCERY_URL="${1%/}" CHANCERY_TOKEN="$2" CHANCERY_ROOT="$trust/root.pem"
	export XDG_CONFIG_HOME="$work/config" XDG_CACHE_HOME="$work/cache"
}

# start_test_ca plays both builders and the witness, so its signatures show only that the machinery works.
start_test_ca() {
	mkfifo "$work/ready"
	sh "$here/test-ca.sh" "$work/ca" >"$work/ready" &
	test_ca_pid=$!
	read -r url <"$work/ready" || fail "the throwaway CA did not start"

	use_ca "$url" "$(cat "$work/ca/first.token")" "$(cat "$work/ca/auditor.token")" "$work/ca/trust"
	second_token=$(cat "$work/ca/second.token")
}

stop_test_ca() {
	[ -n "$test_ca_pid" ] || return 0
	kill "$test_ca_pid" 2>/dev/null || true
	wait "$test_ca_pid" || true
}

check_keys() {
	for key in $package_key $file_key; do
		chancery-sign policy explain "$key" --json >"$work/policy.json"
		jq -e '.policy.builders | length >= 2' "$work/policy.json" >/dev/null ||
			fail "the policy of the key $key must list two builders; see docs/developing/releasing.md"
	done
}

# export_keys FOLDER writes what users need to verify the release.
export_keys() {
	chancery-sign policy explain $package_key --public >"$1/packages.asc"
	chancery-sign policy explain $file_key --public >"$work/release.pem"
	openssl x509 -in "$work/release.pem" -pubkey -noout >"$1/release.pub"
	install -m 644 -t "$1" "$trust/audit-log-id" "$trust/witnesses.policy"
}

sign() {
	if [ -n "$second_token" ]; then
		# The exit code 5 means that the statement is noted, and waits for the other builder.
		CHANCERY_TOKEN=$second_token chancery-sign sign "$@" >"$work/second.log" 2>&1 || [ $? = 5 ] || fail "$(cat "$work/second.log")"
	fi
	timeout --foreground "${RELEASE_WAIT:-3h}" chancery-sign sign --wait --json "$@" >"$work/signed.json"
}

sign_with_openpgp() { sign --key $package_key "$@"; }

# attest FOLDER writes a Sigstore bundle and a proof beside each file.
attest() {
	# Given a folder, chancery-sign would skip the OpenPGP signatures in it.
	folder=$1
	find "$folder" -type f | sort >"$work/files"
	set --
	while read -r file; do
		set -- "$@" "$file"
	done <"$work/files"
	sign --key $file_key --detached --format sigstore \
		--field predicateType=$predicate_type --field "predicate={\"version\":\"$version\"}" "$@"

	jq -r '.files[] | "\(.entry) \(.file)"' "$work/signed.json" >"$work/entries"
	hint=$(openssl pkey -pubin -in "$folder/keys/release.pub" -outform DER | openssl dgst -sha256 -binary | openssl base64)
	while read -r entry bundle; do
		# A bundle that names the key instead of its certificate needs no root, and stays valid when the certificate expires
		# (VerificationMaterial in sigstore_bundle.proto). That member is not signed.
		jq -c --arg hint "$hint" '.verificationMaterial = {publicKey: {hint: $hint}}' "$bundle" >"$work/bundle.json"
		cp "$work/bundle.json" "$bundle"
		prove "${bundle%.sigstore.json}" "$entry"
	done <"$work/entries"
}

# prove FILE ENTRY fetches the proof, and verifies it as a user does. A checkpoint and its cosignatures take a moment.
prove() {
	for _ in $(seq 120); do
		# The token is not an argument, which other users could see.
		if printf 'Authorization: Bearer %s\n' "$auditor_token" | curl --fail --silent --show-error --cacert "$CHANCERY_ROOT" \
			--header @- --output "$1.proof.json" "$CHANCERY_URL/ledger/bundle/$2" 2>"$work/proof.log" &&
			chancery-verify --ledger "$(cat "$trust/audit-log-id")" --policy "$trust/witnesses.policy" "$1.proof.json" "$1" \
				>"$work/proof.log" 2>&1; then
			grep -q '^checked by   builder ' "$work/proof.log" || fail "no second builder has checked $1"
			grep -q '^cosigned ' "$work/proof.log" || fail "no witness has cosigned the proof of $1; $trust/witnesses.policy must require one"
			return
		fi
		sleep 1
	done
	fail "$1 has no witnessed proof after two minutes: $(cat "$work/proof.log")"
}
