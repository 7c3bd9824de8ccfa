# The steps of release.sh that write the repositories. Each takes a new folder.
# shellcheck shell=sh disable=SC2154 # release.sh sets dist, work, title and version

# The layout of the Debian wiki's "DebianRepository/Format". Without Valid-Until, the index needs no new signature between releases.
apt_repository() {
	install -D -m 644 -t "$1/pool" "$dist"/*.deb
	architectures=$(find "$1/pool" -name 'chancery_*.deb' | sed 's/.*_\(.*\)\.deb$/\1/' | sort | xargs)
	for arch in $architectures; do
		index=$1/dists/stable/main/binary-$arch/Packages
		mkdir -p "$(dirname "$index")"
		(cd "$1" && apt-ftparchive --arch "$arch" packages pool) >"$index"
		gzip -9nk "$index"
	done

	field=APT::FTPArchive::Release
	apt-ftparchive release "$1/dists/stable" -o "$field::Origin=$title" -o "$field::Label=$title" \
		-o $field::Suite=stable -o $field::Codename=stable -o $field::Components=main -o "$field::Architectures=$architectures" \
		-o "$field::Date=$(date -uR -d "@$SOURCE_DATE_EPOCH")" >"$work/Release"
	mv "$work/Release" "$1/dists/stable"
	sign_with_openpgp "$1/dists/stable/Release"
	fill chancery.sources >"$1/chancery.sources"
}

# dnf verifies each package, and with repo_gpgcheck also the index (dnf.conf(5)).
rpm_repository() {
	install -D -m 644 -t "$1/packages" "$dist"/*.rpm
	sign_with_openpgp "$1/packages"

	# The index records each package's time.
	touch -d "@$SOURCE_DATE_EPOCH" "$1"/packages/*
	createrepo_c --quiet --no-database --revision "$SOURCE_DATE_EPOCH" --set-timestamp-to-revision "$1"
	sign_with_openpgp --detached "$1/repodata/repomd.xml"
	fill chancery.repo >"$1/chancery.repo"
}

# A chart is an archive of its folder, and a repository is one index beside it (Helm's "The Chart Repository Guide").
helm_repository() {
	mkdir -p "$1" "$work/chart"
	cp -r deploy/chart "$work/chart/chancery"
	sed -i "s/^version: .*/version: $version\nappVersion: $version/" "$work/chart/chancery/Chart.yaml"

	chart=chancery-$version.tgz
	(cd "$work/chart" && find chancery -type f | sort |
		tar --owner=0 --group=0 --numeric-owner --mode=644 --mtime="@$SOURCE_DATE_EPOCH" -T - -cf -) | gzip -9n >"$1/$chart"

	created=$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)
	cat >"$1/index.yaml" <<END
apiVersion: v1
generated: "$created"
entries:
  chancery:
    - created: "$created"
      digest: $(sha256sum <"$1/$chart" | cut -c1-64)
      urls: ["$(echo "$chart" | sed 's/+/%2B/')"]
$(sed 's/^/      /' "$work/chart/chancery/Chart.yaml")
END
}
