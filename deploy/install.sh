#!/bin/sh
# Installs what `make build-optimized` made: install.sh PREFIX [DESTDIR]. The checkout is not needed
# afterwards. PROGRAMS names a folder with the programs for another architecture; those in bin/ still write the manual pages.
set -e
programs=${PROGRAMS:-bin}
prefix=$1
root=${2:-}$prefix

# An upgrade of a CA on this machine stops here if a step must come first. The check then exits with code 3.
if [ -z "${2:-}" ] && [ -e "$root/bin/chancery" ] && [ -r /etc/chancery/chancery.yaml ] && [ "${CHANCERY_UPGRADE_CHECKED:-}" != yes ]; then
	code=0
	"$programs/chancery" config check --upgrade || code=$?
	if [ $code = 3 ]; then
		echo "install.sh: nothing was installed; take the steps above, or set CHANCERY_UPGRADE_CHECKED=yes" >&2
		exit 1
	fi
fi

folders="bin sbin lib/systemd/system share/man/man1 share/bash-completion/completions share/zsh/vendor-completions share/fish/vendor_completions.d share/doc/chancery/examples share/chancery/monitoring"
for folder in $folders; do
	mkdir -p "$root/$folder"
done
install -m 755 "$programs/chancery" "$programs/chancery-hsm" "$programs/chancery-sign" "$programs/chancery-verify" "$root/bin"
install -D -m 755 "$programs/chancery-awskms.so" "$root/lib/chancery/chancery-awskms.so"
install -m 755 deploy/softhsm-token.sh "$root/sbin/chancery-softhsm-token"

pages="$root/share/man/man1"
bin/chancery manual-pages "$pages"
bin/chancery-sign manual-pages "$pages"

# page_from_help PROGRAM SUMMARY writes the manual page of a program that has nothing but its help.
page_from_help() {
	help=$("bin/$1" --help 2>&1)
	{
		printf '.TH %s 1 "" Chancery\n.SH NAME\n%s \\- %s\n.SH DESCRIPTION\n.nf\n' "$(echo "$1" | tr '[:lower:]' '[:upper:]')" "$1" "$2"
		printf '%s\n' "$help" | sed 's/\\/\\e/g; s/-/\\-/g; s/^[.]/\\\&./'
	} >"$pages/$1.1"
}
page_from_help chancery-hsm "keep the PINs of Chancery's HSMs from its server"
page_from_help chancery-verify "verify an audit log without Chancery"
cat >"$pages/chancery-softhsm-token.1" <<'END'
.TH CHANCERY-SOFTHSM-TOKEN 1 "" Chancery
.SH NAME
chancery-softhsm-token \- create a SoftHSM token for Chancery
.SH SYNOPSIS
sudo chancery-softhsm-token NAME [FOLDER]
.SH DESCRIPTION
Creates the token ca-NAME with two random PINs. The SO PIN goes to NAME-so-pin in FOLDER, by default /root. It overwrites no PIN.
.PP
If /etc/chancery/chancery.yaml has hsm.signer, the token belongs to the user chancery-hsm, who takes the place of the user chancery in
the group of the tokens, and the user PIN goes to /etc/chancery/pins/NAME-pin. Otherwise the token belongs to the user chancery, and the user
PIN goes to /etc/chancery/credentials/NAME-pin.
END
gzip -9nf "$pages"/chancery*.1

for program in chancery chancery-sign; do
	bin/$program completion bash >"$root/share/bash-completion/completions/$program"
	bin/$program completion zsh >"$root/share/zsh/vendor-completions/_$program"
	bin/$program completion fish >"$root/share/fish/vendor_completions.d/$program.fish"
done
for unit in chancery.service chancery-hsm.service; do
	sed "s|/usr/bin/|$prefix/bin/|; s|/usr/share/|$prefix/share/|" deploy/$unit >"$root/lib/systemd/system/$unit"
done
install -D -m 755 deploy/credentials-generator.sh "$root/lib/systemd/system-generators/chancery-credentials"

# The manual keeps its layout, so that its links, and the pages that messages name, are found below this folder.
manual="$root/share/doc/chancery"
for file in README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md test/released/README.md docs/README.md \
	$(find docs/*/ -type f ! -path 'docs/screenshots/*' ! -name '*.dot') $(sed -n 's|^!/\(docs/screenshots/\)|\1|p' .gitignore); do
	install -D -m 644 "$file" "$manual/$file"
done
sh deploy/licences.sh ./cmd/chancery ./cmd/chancery-hsm ./cmd/chancery-awskms ./cmd/chancery-sign ./cmd/chancery-verify \
	>"$manual/third-party.txt"
install -m 644 deploy/chancery.yaml "$manual/examples"
install -m 644 deploy/chancery.yaml "$root/share/chancery"
sed "s|/usr/share/|$prefix/share/|" deploy/package/postinstall.sh >"$manual/examples/prepare.sh"
install -m 644 deploy/monitoring/* "$root/share/chancery/monitoring"
