#!/bin/sh
# Installs what is missing on Debian or Ubuntu: sh deploy/deps.sh go|run|test|all|dist|image|release|cross-ARCH|emulate|peers|screenshots
# go: a Go that can fetch the right one; run: also a C compiler and SoftHSM; test: also what make test starts;
# all: also the other programs that make test-all compares with.
set -eu
PATH=$PATH:/usr/sbin:/sbin # nginx is there, outside ordinary users' PATH
what=${1:-run}

sudo=
[ "$(id -u)" = 0 ] || sudo=sudo

go_ok() { # Go 1.21 or newer can fetch the toolchain that go.mod names
	command -v go >/dev/null 2>&1 || return 1
	v=$(GOTOOLCHAIN=local go version 2>/dev/null | sed -n 's/^go version go1\.\([0-9]*\).*/\1/p')
	[ -n "$v" ] && [ "$v" -ge 21 ]
}

scripts_ok() { # osslsigncode signs PowerShell scripts from 2.8 on (its NEWS.md)
	v=$(osslsigncode --version 2>/dev/null | sed -n 's/^osslsigncode 2\.\([0-9]*\).*/\1/p')
	[ -n "$v" ] && [ "$v" -ge 8 ]
}

[ ! -r /etc/os-release ] || . /etc/os-release
need= backports= wish=
wished() { command -v "$1" >/dev/null 2>&1 || wish="$wish $2"; } # its tests are skipped where the distribution lacks it
have() { command -v "$1" >/dev/null 2>&1 || need="$need $2"; }
newer() { # what is too old in Debian 12 is in its backports
	if [ "${VERSION_CODENAME:-}" = bookworm ]; then backports="$backports $1"; else need="$need $1"; fi
}
if [ "$what" != go ]; then
	[ -e /etc/ssl/certs/ca-certificates.crt ] || need="$need ca-certificates"
	have gcc gcc
	[ -e /usr/include/stdlib.h ] || need="$need libc6-dev"
	[ -e /usr/lib/softhsm/libsofthsm2.so ] || need="$need softhsm2"
fi
if [ "$what" = test ] || [ "$what" = all ]; then
	have certbot certbot
	have openssl openssl
	have pkcs11-tool opensc
	have softhsm2-util softhsm2
	have curl curl
	have jq jq
	have mkfs.ext4 e2fsprogs # for the disks whose power the search for faults cuts
	ls /usr/lib/postgresql/*/bin/postgres >/dev/null 2>&1 || need="$need postgresql"
	[ -x /usr/sbin/pgbouncer ] || need="$need pgbouncer"
	have chromium chromium
fi
if [ "$what" = dist ] || [ "$what" = all ]; then
	have zip zip
fi
if [ "$what" = release ] || [ "$what" = all ]; then
	have apt-ftparchive apt-utils
	have createrepo_c createrepo-c
	have curl curl
	have jq jq
	have openssl openssl
fi
case $what in
cross-amd64) have x86_64-linux-gnu-gcc "gcc-x86-64-linux-gnu libc6-dev-amd64-cross" ;;
cross-arm64) have aarch64-linux-gnu-gcc "gcc-aarch64-linux-gnu libc6-dev-arm64-cross" ;;
emulate) # runs another architecture's programs while its image is built
	have qemu-aarch64-static qemu-user-static
	have arch-test arch-test
	;;
esac
if [ "$what" = image ] || [ "$what" = all ]; then
	have mmdebstrap mmdebstrap
	have buildah buildah
	have newuidmap uidmap # both need it without root
	[ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || need="$need debian-archive-keyring"
fi
if [ "$what" = all ]; then
	have strace strace # counts syncs
	have nsupdate bind9-dnsutils
	have dehydrated dehydrated
	have hexdump bsdextrautils # dehydrated calls it
	have acme-tiny acme-tiny
	[ -e /usr/lib/apache2/modules/mod_md.so ] || need="$need apache2-bin" # the program without the service
	have caddy caddy
	[ -x /usr/bin/lego ] || need="$need lego" # version 4, beside the version 5 of test/lego
	ls /usr/lib/*/libsoftokn3.so >/dev/null 2>&1 || need="$need libnss3" # the second vendor of HSM modules
	have certtool gnutls-bin
	have dpkg dpkg
	have cfssl golang-cfssl
	[ -x /usr/share/easy-rsa/easyrsa ] || need="$need easy-rsa"
	have vfychain libnss3-tools
	have gpg gnupg # what follows verifies signatures of files
	if [ "${VERSION_CODENAME:-}" != bookworm ]; then have osslsigncode osslsigncode; elif ! scripts_ok; then newer osslsigncode; fi
	have sbverify sbsigntool
	have msiinfo msitools
	have jarsigner default-jdk-headless
	have pdfsig poppler-utils
	have qpdf qpdf
	have gs ghostscript # writes PDF/A
	[ -e /usr/share/fonts/opentype/noto/NotoSansCJK-Regular.ttc ] || need="$need fonts-noto-cjk" # a signer's own font
	have xmlsec1 xmlsec1
	have xmllint libxml2-utils
	have rpmkeys rpm
	have rpmbuild rpm
	have dnf dnf # what follows checks the release
	have rpmlint rpmlint
	have lintian lintian
	have skopeo skopeo
	have debsig-verify debsig-verify
	have dscverify devscripts
	have apksigner apksigner
	have ssh-keygen openssh-client
	have sshd openssh-server
	have git git
	ls /usr/lib/*/pkcs11/p11-kit-client.so >/dev/null 2>&1 || need="$need p11-kit-modules"
	ls /usr/lib/*/engines-3/pkcs11.so >/dev/null 2>&1 || need="$need libengine-pkcs11-openssl"
	have nginx nginx-light
	have openvpn openvpn # what follows logs in with certificates
	have ip iproute2
	have freeradius freeradius
	have eapol_test eapoltest
	wished pki strongswan-pki # what follows enrols by EST and SCEP
	[ -e /usr/lib/ipsec/plugins/libstrongswan-openssl.so ] || wish="$wish libstrongswan-standard-plugins"
	[ -e /usr/lib/ipsec/plugins/libstrongswan-curl.so ] || wish="$wish libstrongswan-extra-plugins"
	wished scepclient scep
	wished getcert certmonger
	if [ "${VERSION_CODENAME:-}" = bookworm ]; then have promtool prometheus; else wished promtool promtool; fi
	# What follows uses the server as a KMS.
	[ -e /usr/lib/mysql/plugin/hashicorp_key_management.so ] || wish="$wish mariadb-plugin-hashicorp-key-management"
	wished mariadb mariadb-client-core # in Debian 13 the plugin brings only the server
	wished gnupg-pkcs11-scd gnupg-pkcs11-scd
	have ffmpeg ffmpeg
	wished cryptsetup cryptsetup-bin
	if command -v systemctl >/dev/null 2>&1; then wished systemd-cryptenroll systemd-cryptsetup; fi # apart from systemd since Debian 13
	wished keymgr knot
	wished kzonesign knot-dnssecutils
	wished p11-kit p11-kit # the HSMs of TestDevices
	wished certutil libnss3-tools
	for p in swtpm:swtpm tpm2-abrmd:tpm2-abrmd tpm2_getrandom:tpm2-tools tpm2_ptool:libtpm2-pkcs11-tools dbus-daemon:dbus-daemon; do
		wished "${p%:*}" "${p#*:}"
	done
	ls /usr/lib/*/libtpm2_pkcs11.so.1 >/dev/null 2>&1 || ls /usr/lib/*/pkcs11/libtpm2_pkcs11.so.1 >/dev/null 2>&1 ||
		wish="$wish libtpm2-pkcs11-1"
	ls /usr/lib/*/libtss2-tcti-tabrmd.so.0 >/dev/null 2>&1 || wish="$wish libtss2-tcti-tabrmd0"
	if [ "${VERSION_CODENAME:-}" != bookworm ]; then # its openCryptoki has no elliptic curves, and it lacks the other two
		ls /usr/lib/*/ossl-modules/pkcs11.so >/dev/null 2>&1 || wish="$wish pkcs11-provider"
		wished pkcsslotd opencryptoki
		ls /usr/lib/*/pkcs11/yubihsm_pkcs11.so >/dev/null 2>&1 || wish="$wish yubihsm-pkcs11"
	fi
	if [ "$(id -u)" = 0 ]; then # the tutorials run in a container, which only root can start
		have systemd-nspawn systemd-container
		have sudo sudo
		have dnsmasq dnsmasq-base
	fi
	python3 -c 'import botocore' 2>/dev/null || need="$need python3-botocore" # signs requests for S3
	wished ansible-playbook ansible # these two are clients of Vault
	/usr/bin/python3 -c 'import hvac' 2>/dev/null || wish="$wish python3-hvac"
fi
if [ "$what" = peers ]; then # step-ca links the smart card library
	have pkg-config pkg-config
	[ -e /usr/include/PCSC/winscard.h ] || need="$need libpcsclite-dev"
fi
if [ "$what" = screenshots ]; then
	have chromium chromium
	have fc-list fontconfig
	fc-list 2>/dev/null | grep -q CJK || need="$need fonts-noto-cjk" # pages in Japanese
fi
go_ok || newer golang-go
[ -n "$need$backports$wish" ] || exit 0

if ! command -v apt-get >/dev/null 2>&1; then
	echo "missing:$need $backports; this is no Debian or Ubuntu, so install them by hand and call make again" >&2
	exit 1
fi
echo "installing:$need$wish${backports:+, from bookworm-backports:$backports} (with ${sudo:-root} apt-get)"
apt="$sudo env DEBIAN_FRONTEND=noninteractive apt-get" # sudo drops our variables
for web in caddy nginx knot mariadb prometheus openvpn freeradius certmonger; do # their services would run, or take ports; systemctl unmask restores them
	case "$need$wish " in
	*" $web"*)
		$sudo mkdir -p /etc/systemd/system
		$sudo ln -sf /dev/null "/etc/systemd/system/$web.service"
		;;
	esac
done
case "$need " in
*" openssh-server "*) # its service, its socket and its init script all obey this file
	echo "sshd is installed for the tests only; to use it as a service, remove /etc/ssh/sshd_not_to_be_run"
	$sudo mkdir -p /etc/ssh
	$sudo touch /etc/ssh/sshd_not_to_be_run
	;;
esac
$apt update -qq
for p in $wish; do
	if apt-cache show "$p" >/dev/null 2>&1; then need="$need $p"; else echo "this distribution has no $p: the tests that want it are skipped"; fi
done
# shellcheck disable=SC2086 # the list is meant to be split
[ -z "$need" ] || $apt install -y -qq --no-install-recommends $need >/dev/null
if [ -n "$backports" ]; then
	if ! grep -rqs bookworm-backports /etc/apt/sources.list /etc/apt/sources.list.d; then
		echo "deb http://deb.debian.org/debian bookworm-backports main" | $sudo tee /etc/apt/sources.list.d/backports.list >/dev/null
		$apt update -qq
	fi
	# shellcheck disable=SC2086
	$apt install -y -qq --no-install-recommends -t bookworm-backports $backports >/dev/null
fi
go_ok || {
	echo "the packaged Go is older than 1.21. Unpack a newer one from https://go.dev/dl/ to /usr/local/go, put /usr/local/go/bin first in PATH and call make again" >&2
	exit 1
}
