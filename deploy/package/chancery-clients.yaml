# The deb and rpm package of the clients that the server offers for download, for nFPM. build.sh runs it beside the folder tree.
name: chancery-clients
arch: all
version: ${PACKAGE_VERSION}
version_schema: none
section: net
priority: optional
maintainer: Chancery developers <chancery@example.invalid>
homepage: ${RELEASE_URL}
license: Apache-2.0
changelog: changelog.yaml
description: |-
  Clients that a Chancery server offers for download
  With this package, a Chancery server offers its command-line clients for
  Linux, macOS and Windows to users and CI jobs.

contents:
  - {src: tree, dst: /, type: tree}
  - {dst: /var/lib/chancery-clients, type: dir}
  - {src: /var/lib/chancery-clients, dst: /usr/share/chancery/clients/earlier, type: symlink}
  - {src: package/copyright, dst: /usr/share/doc/chancery-clients/copyright, packager: deb, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/licenses/chancery-clients/LICENSE, packager: rpm, type: license, file_info: {mode: 0644}}

scripts:
  postinstall: package/clients-postinstall.sh
  postremove: package/clients-postremove.sh

rpm:
  compression: zstd
  group: System/Servers
  buildhost: chancery.example.invalid
  requires:
    post: [coreutils]
