unshare -rm mount --bind . /usr/share/p11-kit/modules || skip "no user namespace with mounts of its own can be made here"
. "$SCRIPTS/agent.sh"
truncate -s 20M disk.img
printf first | cryptsetup luksFormat -q --pbkdf pbkdf2 --pbkdf-force-iterations 1000 disk.img -
# p11-kit finds its modules in fixed folders, so the commands get mounts of their own.
mkdir modules
echo 'module: p11-kit-client.so' > modules/chancery.module
PASSWORD=first unshare -rm sh -ec 'mount --bind modules /usr/share/p11-kit/modules; . ./doc.luks' < secret || fail "not unlocked"
await $! grep msg=decrypted agent.log
