#!/bin/sh
# Builds the Dockerfile without a container engine, for docker load or podman load: build.sh BASE.tar PACKAGE.deb IMAGE.tar
set -eu
arch=$(dpkg-deb --field "$2" Architecture)
epoch=${SOURCE_DATE_EPOCH:-$(date +%s)}
work=$(mktemp -d)
# A store of its own, with the one driver that works on every file system.
buildah() { command buildah --root "$work/store" --runroot "$work/run" --storage-driver vfs "$@"; }
# Without root, the store's files belong to subordinate users.
trap 'buildah rm --all >/dev/null; buildah rmi --all --force >/dev/null; rm -rf "$work"' EXIT

base=$(buildah from scratch)
buildah add --quiet "$base" "$1" / >/dev/null
buildah config --arch "$arch" --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$base"
buildah commit --quiet --rm --timestamp "$epoch" "$base" localhost/base >/dev/null

mkdir "$work/context"
cp "$2" "$work/context/chancery.deb"
buildah build --quiet --isolation chroot --pull-never --arch "$arch" --timestamp "$epoch" --build-arg SOURCE_DATE_EPOCH="$epoch" \
	--build-arg BASE=localhost/base --build-arg PACKAGE=given --file "$(dirname "$0")/../../Dockerfile" --tag localhost/chancery \
	"$work/context" >/dev/null
rm -f "$3"
buildah push --quiet localhost/chancery "docker-archive:$3:localhost/chancery:latest"
