#!/bin/sh
# Runs a throwaway development CA that is set up for signing releases, and its witness, until SIGTERM: test-ca.sh FOLDER
# It prints the CA's URL when it is ready. FOLDER then has first.token, second.token, auditor.token and the folder trust.
set -eu
mkdir -p "$1/trust" "$1/policies/signing"
cd "$1"
exec 3>&1 >setup.log

for variable in $(env | sed -n 's/^\(CHANCERY_[A-Z0-9_]*\)=.*/\1/p'); do
	unset "$variable"
done
export XDG_CONFIG_HOME="$PWD/config"

server= witness=
# shellcheck disable=SC2086 # either may be empty
trap 'kill $server $witness 2>/dev/null; wait' EXIT
trap 'exit 0' HUP INT TERM

# await PID FILE TEXT waits until a process has written the text. It fails if the process ends first.
await() {
	until grep -qs "$3" "$2"; do
		kill -0 "$1" 2>/dev/null || { cat "$2" >&2 && return 1; }
		sleep 0.2
	done
}

# free_port prints a port below the range that Linux assigns by itself, on which nothing listens.
free_port() {
	while port=$(shuf -i 20000-32000 -n 1); grep -qs ":$(printf %04X "$port") " /proc/net/tcp /proc/net/tcp6; do :; done
	echo "$port"
}

start_server() {
	rm -f server.log
	chancery dev --dir data --approve --https "127.0.0.1:$https" --http "127.0.0.1:$http" "$@" >server.log 2>&1 3>&- &
	server=$!
	await $server server.log "Chancery is ready"
}

https=$(free_port)
http=$(free_port)
start_server
url=https://localhost:$https
cp data/root.pem trust
chancery audit verify --json | jq -r .ledger >trust/audit-log-id

chancery key create packages --purpose openpgp --algorithm RSA-3072 --wait
chancery key create release --purpose code --algorithm P-256 --wait
for builder in first second; do
	chancery service-account create $builder --role signer --out $builder.token
done
for key in packages release; do
	echo 'builders: ["machine:first/*", "machine:second/*"]' >policies/signing/$key.yaml
done
chancery apply -f policies --wait

chancery service-account create auditor --role auditor --out auditor.token
listen=127.0.0.1:$(free_port)
chancery-verify watch --server "$url" --roots data/root.pem --token-file auditor.token --ledger "$(cat trust/audit-log-id)" \
	--state witness --listen "$listen" --witness-name test-witness.invalid >witness.log 2>&1 3>&- &
witness=$!
await $witness witness.log public_key
witness_key=$(sed -n 's/.*public_key: //p' witness.log)
printf 'witness test %s\nquorum test\n' "$witness_key" >trust/witnesses.policy

# The server reads its witnesses when it starts.
echo "ledger: {witnesses: [{url: 'http://$listen', public_key: '$witness_key'}]}" >witnesses.yaml
kill $server
wait $server
start_server --config witnesses.yaml

echo "$url" >&3
exec 3>&-
wait
