#!/bin/sh
# Installs what `make build` made: install.sh PREFIX [DESTDIR]. The checkout is not needed
# afterwards.
set -e
prefix=$1
root=${2:-}$prefix
folders="bin sbin lib/systemd/system share/man/man1 share/bash-completion/completions share/zsh/vendor-completions share/fish/vendor_completions.d share/doc/chancery/examples share/chancery/monitoring"
for folder in $folders; do
	mkdir -p "$root/$folder"
done
install -m 755 bin/chancery bin/chancery-sign bin/chancery-verify "$root/bin"
install -m 755 deploy/softhsm-token.sh "$root/sbin/chancery-softhsm-token"

pages="$root/share/man/man1"
bin/chancery manual-pages "$pages"
bin/chancery-sign manual-pages "$pages"
bin/chancery-verify --help >"$pages/usage" 2>&1
{
	printf '.TH CHANCERY-VERIFY 1 "" Chancery\n.SH NAME\nchancery-verify \\- check an export of a ledger without Chancery\n.SH DESCRIPTION\n.nf\n'
	sed 's/\\/\\e/g; s/-/\\-/g; s/^[.]/\\\&./' "$pages/usage"
} >"$pages/chancery-verify.1"
rm "$pages/usage"
cat >"$pages/chancery-softhsm-token.1" <<'END'
.TH CHANCERY-SOFTHSM-TOKEN 1 "" Chancery
.SH NAME
chancery-softhsm-token \- create a SoftHSM token for Chancery
.SH SYNOPSIS
sudo chancery-softhsm-token NAME
.SH DESCRIPTION
Creates the token ca-NAME for the user chancery, with two random PINs. The user PIN goes to /etc/chancery/credentials/NAME-pin, and the
SO PIN to /root/NAME-so-pin. It overwrites neither file.
END
gzip -9nf "$pages"/chancery*.1

for program in chancery chancery-sign; do
	bin/$program completion bash >"$root/share/bash-completion/completions/$program"
	bin/$program completion zsh >"$root/share/zsh/vendor-completions/_$program"
	bin/$program completion fish >"$root/share/fish/vendor_completions.d/$program.fish"
done
sed "s|/usr/bin/|$prefix/bin/|; s|/usr/share/|$prefix/share/|" deploy/chancery.service >"$root/lib/systemd/system/chancery.service"

# The manual keeps its layout, so that its links, and the pages that messages name, are found below this folder.
manual="$root/share/doc/chancery"
for file in README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md test/released/README.md docs/README.md \
	$(find docs/*/ -type f ! -path 'docs/screenshots/*') $(sed -n 's|^!/\(docs/screenshots/\)|\1|p' .gitignore); do
	install -D -m 644 "$file" "$manual/$file"
done
# Units and settings that version 0.2.0 installed name these two, and outlive an upgrade.
ln -sf docs/operating/install.md "$manual/production.md"
ln -sf docs/reference/settings.md "$manual/configuration.md"
# Settings that were copied from the annotated file of version 0.3.0 name these two.
install -d "$manual/docs/devices"
ln -sf ../hsms/README.md ../hsms/qualifying.md "$manual/docs/devices"
sh deploy/licences.sh ./cmd/chancery ./cmd/chancery-sign ./cmd/chancery-verify >"$manual/third-party.txt"
install -m 644 deploy/chancery.yaml "$manual/examples"
install -m 644 deploy/debian/postinst "$manual/examples/prepare.sh"
install -m 644 deploy/monitoring/* "$root/share/chancery/monitoring"
