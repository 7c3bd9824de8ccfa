#!/bin/sh
# Creates the SoftHSM token ca-NAME with two random PINs: for the signer if the settings have one, and otherwise for the server.
# It is installed as chancery-softhsm-token.
set -eu

fail() {
	echo "chancery-softhsm-token: $2" >&2
	exit "$1"
}

[ $# = 1 ] || [ $# = 2 ] || fail 2 "usage: chancery-softhsm-token NAME [FOLDER-FOR-THE-SO-PIN]"
name=$1
case $name in
"" | -* | *[!a-z0-9-]*) fail 2 "usage: chancery-softhsm-token NAME, which has only a-z, 0-9 and -" ;;
esac
[ "$(id -u)" = 0 ] || fail 2 "run it with sudo"
command -v softhsm2-util >/dev/null || fail 1 "softhsm2-util is missing; install SoftHSM"

chancery=$(cd "$(dirname "$0")/../bin" && pwd)/chancery
file=/etc/chancery/chancery.yaml
[ -e $file ] || file=/etc/chancery/new/chancery.yaml # while chancery init runs
settings=$("$chancery" config show --config $file) ||
	fail 1 "the settings decide who gets the token; correct them first"
if printf '%s\n' "$settings" | grep -q '^hsm\.signer  */'; then
	owner=chancery-hsm
	pin=/etc/chancery/pins/$name-pin
else
	owner=chancery
	pin=/etc/chancery/credentials/$name-pin
fi

# A token whose PIN is overwritten is lost with all its keys.
so_pin=${2:-/root}/$name-so-pin
for file in "$pin" "$so_pin"; do
	[ ! -e "$file" ] || fail 1 "$file exists, and a token may need it; choose another name"
done

# The group of the tokens is softhsm on Debian, and ods on Red Hat's systems (softhsm.spec). Its members can rename and add tokens, so
# the signer takes the server's place in it.
group=$(stat -c %G /var/lib/softhsm/tokens)
case $owner:$group in
*:root | chancery:chancery-hsm | chancery-hsm:chancery)
	fail 1 "/var/lib/softhsm/tokens belongs to the group $group, which the user $owner must not join; give it to SoftHSM's own group"
	;;
esac
if [ $owner = chancery-hsm ]; then
	[ -z "$(find /var/lib/softhsm -user chancery)" ] ||
		fail 1 "the server's user has tokens in /var/lib/softhsm; first move them to the signer, as docs/operating/upgrade.md#separate-the-signer says"
	if id -nG chancery | tr ' ' '\n' | grep -qx "$group"; then
		gpasswd --delete chancery "$group" >/dev/null
	fi
fi
usermod -aG "$group" $owner

if runuser -u $owner -- softhsm2-util --show-slots | grep -q "Label: *ca-$name *$"; then
	fail 1 "there is a token ca-$name already; choose another name"
fi

# The PINs are stored before the token exists, and removed again if it cannot be created.
umask 077
trap 'rm -f "$pin" "$so_pin"' EXIT
for file in "$pin" "$so_pin"; do
	od -An -N8 -tx1 /dev/urandom | tr -d ' ' >"$file"
done

cat "$pin" "$so_pin" | runuser -u $owner -- "$chancery" hsm init-softhsm "ca-$name"
trap - EXIT
echo "token ca-$name, user PIN in $pin, SO PIN in $so_pin"
