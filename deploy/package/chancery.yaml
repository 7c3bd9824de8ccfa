# The deb and rpm package of the server, for nFPM. build.sh runs it beside the folders tree and manuals, which have the files.
name: chancery
arch: ${PACKAGE_ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: net
priority: optional
maintainer: Chancery developers <chancery@example.invalid>
homepage: ${RELEASE_URL}
license: Apache-2.0
changelog: changelog.yaml
description: |-
  Private certificate authority with keys in HSMs
  Chancery keeps its keys in a cluster of PKCS #11 HSMs. It issues certificates
  over ACME and a REST API, signs and encrypts files, and records every use of
  a key in a verifiable audit log.

scripts:
  preinstall: package/preinstall.sh
  postinstall: package/postinstall.sh
  preremove: package/preremove.sh
  postremove: package/postremove.sh

overrides:
  deb:
    depends: ["libc6 (>= ${PACKAGE_GLIBC})", passwd]
    recommends: [softhsm2, ca-certificates, chancery-clients]
    suggests: [postgresql, fonts-noto-cjk]
  rpm:
    depends: ["glibc >= ${PACKAGE_GLIBC}", shadow-utils]
    recommends: [softhsm, ca-certificates, chancery-clients]
    suggests: [postgresql-server]

rpm:
  compression: zstd
  group: System/Servers
  buildhost: chancery.example.invalid # not the builder's name, which would differ between builders
  requires:
    post: [coreutils, shadow-utils]

# This list is last, because build.sh appends the manuals for rpm.
contents:
  - src: tree
    dst: /
    type: tree
    # These belong to other packages.
    disown_subtree: [/usr/lib/systemd, /usr/lib/systemd/*, /usr/share/bash-completion/*, /usr/share/fish/*, /usr/share/zsh/*]
  - {src: manuals, dst: /, type: tree, packager: deb}
  - {dst: /etc/chancery, type: dir, packager: deb} # as in 0.4.0, or dpkg would try to delete it during an upgrade
  - {src: package/copyright, dst: /usr/share/doc/chancery/copyright, packager: deb, file_info: {mode: 0644}}
  - {src: package/lintian-overrides, dst: /usr/share/lintian/overrides/chancery, packager: deb, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/licenses/chancery/LICENSE, packager: rpm, type: license, file_info: {mode: 0644}}
