#!/bin/sh
# Lets this machine run programs of another architecture under QEMU: emulate.sh ARCH
set -eu
sh "$(dirname "$0")/deps.sh" emulate
! arch-test "$1" >/dev/null 2>&1 || exit 0

# With systemd, QEMU's package has registered its emulators. In a container, that is left to us (binfmt.d(5)).
machine=$(sh "$(dirname "$0")/triplet.sh" "$1" | cut -d- -f1)
echo "registering qemu-$machine with binfmt_misc"
sudo=
[ "$(id -u)" = 0 ] || sudo=sudo
[ -e /proc/sys/fs/binfmt_misc/register ] || $sudo mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc
$sudo cp "/usr/lib/binfmt.d/qemu-$machine.conf" /proc/sys/fs/binfmt_misc/register
