#!/bin/sh
# Creates the SoftHSM token ca-NAME for the service, with two random PINs. It is installed as chancery-softhsm-token.
set -eu

fail() {
	echo "chancery-softhsm-token: $2" >&2
	exit "$1"
}

[ $# = 1 ] || fail 2 "usage: chancery-softhsm-token NAME"
name=$1
case $name in
"" | -* | *[!a-z0-9-]*) fail 2 "usage: chancery-softhsm-token NAME, which has only a-z, 0-9 and -" ;;
esac
[ "$(id -u)" = 0 ] || fail 2 "run it with sudo"
command -v softhsm2-util >/dev/null || fail 1 "softhsm2-util is missing; install SoftHSM"

# A token whose PIN is overwritten is lost with all its keys.
pin=/etc/chancery/credentials/$name-pin
so_pin=/root/$name-so-pin
for file in "$pin" "$so_pin"; do
	[ ! -e "$file" ] || fail 1 "$file exists, and a token may need it; choose another name"
done

# The PINs are stored before the token exists, and removed again if it cannot be created.
umask 077
trap 'rm -f "$pin" "$so_pin"' EXIT
for file in "$pin" "$so_pin"; do
	od -An -N8 -tx1 /dev/urandom | tr -d ' ' >"$file"
done

runuser -u chancery -- softhsm2-util --init-token --free --label "ca-$name" --pin "$(cat "$pin")" --so-pin "$(cat "$so_pin")" >/dev/null
trap - EXIT
echo "token ca-$name, user PIN in $pin, SO PIN in $so_pin"
