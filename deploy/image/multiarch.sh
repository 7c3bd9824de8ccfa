#!/bin/sh
# Builds one OCI archive with an image for each architecture, from the packages beside it: multiarch.sh IMAGE.tar ARCH...
set -eu
output=$1
shift
here=$(dirname "$0")
work=$(mktemp -d)
buildah() { command buildah --root "$work/store" --runroot "$work/run" --storage-driver vfs "$@"; }
trap 'buildah rmi --all --force >/dev/null; rm -rf "$work"' EXIT

sh "$here/../deps.sh" image
buildah manifest create index >/dev/null
for arch; do
	echo "building the image for $arch"
	[ "$arch" = "$(dpkg --print-architecture)" ] || sh "$here/../emulate.sh" "$arch"
	sh "$here/base.sh" "$work/base.tar" "$arch"
	sh "$here/build.sh" "$work/base.tar" "$(dirname "$output")"/chancery_*_"$arch".deb "$work/$arch.tar"
	buildah manifest add index "docker-archive:$work/$arch.tar" >/dev/null
done

# buildah's own archive would have the time of the build.
buildah manifest push --quiet --all --format oci index "oci:$work/layout:localhost/chancery:latest"
tar --sort=name --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX --mtime="@$SOURCE_DATE_EPOCH" \
	-C "$work/layout" -cf "$output" blobs index.json oci-layout
