#!/bin/bash
# Types the manual's production chapter (docs/operating/install.md) into a fresh machine with
# systemd, and looks what the package does when it is upgraded and removed:
#   sudo test/machine/run.sh bookworm|trixie [sqlite|postgres] [package|archive|OLD.deb]
# It installs from dist/release, which it serves at http://localhost:8000. With an old package, it creates the CA with that, and upgrades.
# Needs debootstrap and systemd-container. The system is made once, in MACHINES, and each
# run works on a layer above it that is thrown away.
set -euo pipefail
cd "$(dirname "$0")/../.."
release=$1 database=${2:-sqlite} from=${3:-package}
. test/machine/base.sh
layer=$(mktemp -d)
log=$layer/typed.log
: >"$log"

mkdir "$layer/upper" "$layer/work" "$layer/root"
mount -t tmpfs tmpfs "$layer/work"
mkdir "$layer/work/upper" "$layer/work/work"
mount -t overlay overlay -o "lowerdir=$base,upperdir=$layer/work/upper,workdir=$layer/work/work" "$layer/root"
root=$layer/root
nspawn=
python3 -m http.server --bind 127.0.0.1 --directory dist/release 8000 >"$layer/http.log" 2>&1 &
http=$!
end() {
	kill $http
	if [ -n "$nspawn" ]; then
		kill "$nspawn" 2>/dev/null || true # systemd-nspawn has the machine shut down
		wait "$nspawn" 2>/dev/null || true
	fi
	umount "$root" "$layer/work" && rm -rf "$layer"
}
trap end EXIT

# An ordinary user with sudo, as the manual asks for.
echo ca >"$root/etc/hostname"
rm -f "$root/etc/machine-id"
chroot "$root" useradd -m -s /bin/bash admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/admin"
cp --dereference /etc/resolv.conf "$root/etc/resolv.conf"
printf '127.0.0.1 localhost ca\n127.0.0.1 ca.lab.internal\n' >"$root/etc/hosts"
[ "${from##*.}" != deb ] || cp "$from" "$root/home/admin/chancery.deb"

boot() {
	systemd-nspawn -q -D "$root" -b --hostname=ca --register=no --keep-unit --resolv-conf=off </dev/null >"$layer/console.log" 2>&1 &
	nspawn=$!
	for _ in $(seq 240); do
		leader=$(pgrep -P "$nspawn" || true)
		if [ -n "$leader" ] && in_machine systemctl is-system-running --wait >/dev/null 2>&1; then
			return
		fi
		# "degraded" is a system with a failed unit that has nothing to do with us.
		if [ -n "$leader" ] && [ "$(in_machine systemctl is-system-running 2>/dev/null)" = degraded ]; then
			return
		fi
		sleep 0.5
	done
	cat "$layer/console.log"
	exit 1
}
in_machine() { nsenter --target "$leader" --all -- env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive "$@"; }
as_admin() { in_machine runuser -l admin -c "RELEASE_URL=http://localhost:8000; $1"; }

# The commands of the manual: the blocks that begin with ```$1, in the page $2 or else in install.md, of the manual in $3 or else this one.
blocks() {
	awk -v want="$1" '/^```/ { if (on) { on = 0; printf "%c", 0 } else on = ($0 ~ "^```" want "( exit=5)?$"); next } on' \
		"${3:-docs}/operating/${2:-install.md}"
}
type_in() {
	while IFS= read -r -d '' block; do
		# As a reader does, type the fingerprint that was printed in place of the example.
		fingerprint=$(sed -n 's/^ *Root SHA-256 *//p' "$log")
		block=$(sed -E "s/([0-9A-F]{2}:){31}[0-9A-F]{2}/$fingerprint/" <<<"$block")
		printf '\n$ %s\n' "$block" | tee -a "$log"
		# The removable storage is plugged in whenever it is needed.
		[[ $block != *" /mnt"* ]] ||
			as_admin 'mountpoint -q /mnt || { sudo mkdir -p /srv/removable; sudo mount --bind /srv/removable /mnt; }'
		as_admin "set -e -o pipefail; $block" </dev/null 2>&1 | tee -a "$log" || [ $? = 5 ] || { in_machine journalctl --no-pager -n 40; exit 1; }
	done
}
check() { # what, command
	if as_admin "$2" >"$layer/check.log" 2>&1; then
		echo "good: $1"
	else
		echo "FAILED: $1"
		cat "$layer/check.log"
		in_machine journalctl --no-pager -u chancery -u chancery-hsm | tail -n 30
		exit 1
	fi
}

boot
as_admin "sudo apt-get update -qq && sudo apt-get install -y -qq curl jq certbot dnsmasq-base" >/dev/null
if [ "${from##*.}" = deb ]; then # an old package comes with its own guide
	dpkg-deb --extract "$from" "$layer/old"
	blocks sh install.md "$layer/old/usr/share/doc/chancery/docs" >"$layer/blocks"
else
	blocks sh >"$layer/blocks"
fi
if [ "$database" = postgres ]; then # before the CA is made, which is the second block
	{
		head -z -n 1 "$layer/blocks"
		blocks "sh postgres"
		tail -z -n +2 "$layer/blocks" | sed 's/^sudo chancery init /&--database postgres /' -z
	} >"$layer/with"
	mv "$layer/with" "$layer/blocks"
fi
if [ "$from" != package ]; then # instead of the first block
	as_admin "sudo apt-get install -y softhsm2" >/dev/null
	{
		if [ "$from" = archive ]; then blocks "sh archive" download.md; else blocks "sh package-file" download.md; fi
		tail -z -n +2 "$layer/blocks"
	} >"$layer/with"
	mv "$layer/with" "$layer/blocks"
fi
type_in <"$layer/blocks"
ready='for i in $(seq 100); do curl -fs --cacert root.pem https://ca.lab.internal/readyz && exit 0; sleep 0.2; done; exit 1'
if [ "${from##*.}" != deb ]; then
	grep -q 'no weakness was found' "$log" || { echo "FAILED: the CA does not pass its own security check"; exit 1; }
	check "nobody has been asked to vote" "chancery approve list --json | jq -e '.approvals == []'"
	check "it certifies no foreign name" "! chancery cert issue '*.example.com' --out foreign"
else
	old=$(as_admin "chancery version")
	blocks sh | head -z -n 1 | type_in
	check "the install script leaves the old version alone" "[ \"\$(chancery version)\" = '$old' ]"
	{ sed -n '/```sh check-apt/,/```$/s/^   \([a-z]\)/\1/p' docs/operating/upgrade.md && printf '\0'; } | type_in
	check "the upgrade asks nothing" "sudo apt-get install -y chancery chancery-clients </dev/null"
	check "the new version serves" "[ \"\$(chancery version)\" != '$old' ] && { $ready; }"
fi

# As in the tutorial on HTTPS, the CA finds the web server through a small DNS server, and on another port.
as_admin "echo '127.0.0.1 www.lab.internal' | sudo tee -a /etc/hosts" >/dev/null
blocks sh ../tutorials/company-https.md | grep -z dnsmasq | type_in
check "the server is ready" "$ready"
check "certbot gets a certificate" "sudo REQUESTS_CA_BUNDLE=root.pem certbot certonly -n --agree-tos --register-unsafely-without-email \
	--server https://ca.lab.internal/acme/directory --standalone --http-01-address 127.0.0.1 --http-01-port 8080 -d www.lab.internal"
check "the certificate verifies" "openssl verify -CAfile root.pem -untrusted www.pem www.pem"
check "root checks the ledger as the service's user" "sudo chancery audit verify --config /etc/chancery/chancery.yaml"
check "root examines the HSM as the service's user" "sudo chancery doctor --config /etc/chancery/chancery.yaml"
check "nothing of it belongs to root" '! sudo find /var/lib/chancery /var/lib/chancery-journal /var/lib/chancery-hsm /var/backups/chancery /var/lib/softhsm/tokens -mindepth 1 -user root | grep .'
if [ "$database" = postgres ]; then
	as_admin "cp /mnt/chancery-secrets/recovery.key ."
	blocks "sh backup" backup.md | type_in
	as_admin "chancery cert issue lost.lab.internal --out late | sed -n 's/^serial *//p' >lost"
	blocks "sh empty-database" recovery.md | type_in
	blocks "sh restore" recovery.md | sed "s/--ledger ID/--ledger $(sed -n 's/^ *Audit log ID *//p' "$log")/" | type_in
	as_admin "sudo systemctl start chancery"
	check "after the restore it serves" 'for i in $(seq 100); do curl -fs --cacert root.pem https://ca.lab.internal/readyz && exit 0; sleep 0.2; done; exit 1'
	# The backup's updates follow within seconds, so they may or may not have the certificate.
	check "what was issued after the backup is restored or revoked" 'test -s lost && for i in $(seq 50); do
		curl -fs --cacert root.pem "https://ca.lab.internal/api/v1/certificates/$(cat lost)/proof" && exit 0
		curl -fsS http://ca.lab.internal/crl/issuing.crl | openssl crl -inform DER -noout -text | grep -qi "$(cat lost)" && exit 0
		sleep 0.2; done; exit 1'
fi
if [ "$from" = archive ]; then # the rest is about the package
	echo "$release from the archive: 1 passed, 0 failed"
	exit 0
fi
check "manual page and completions" "zcat /usr/share/man/man1/chancery-doctor.1.gz | grep -q HSM && test -s /usr/share/bash-completion/completions/chancery"

main_pid() { in_machine systemctl show -p MainPID --value chancery; }
before=$(main_pid)
as_admin "sudo apt-get install -y --reinstall chancery" >/dev/null 2>&1
[ "$(main_pid)" != "$before" ] || { echo "FAILED: an upgrade leaves the old version running"; exit 1; }
check "after an upgrade the new version serves" "$ready"
in_machine systemctl kill -s KILL chancery
check "after a crash it comes back" "$ready"

check "cert renew installs its timer" "chancery cert issue timer.lab.internal --out 'my timer' &&
	sudo chancery cert renew 'my timer.pem' --server https://ca.lab.internal --roots root.pem --reload 'echo 100% \"\$HOME\" >>reloaded' --install-timer"
check "the timer runs the command, with its reload" "sudo rm reloaded && touch '.my timer.pem.reload-pending' &&
	for i in \$(seq 600); do grep -q '^100% ' reloaded && exit 0; sleep 1; done; exit 1"

late() { # a power cut after which a part is a minute late: its name, and the commands that take it away and bring it back
	as_admin "$2"
	in_machine systemctl kill -s KILL chancery
	sleep 60 # the time that is tested
	check "without $1 it is not ready" '! curl -fs -m 10 --cacert root.pem https://ca.lab.internal/readyz'
	as_admin "$3"
	check "$1 a minute late, it serves again" "$ready"
}
if [ "$database" = postgres ]; then
	late "the database" "sudo systemctl stop postgresql" "sudo systemctl start postgresql"
else
	late "the HSM" "sudo sh -c 'mkdir /root/away && mv /var/lib/softhsm/tokens/* /root/away'" \
		"sudo sh -c 'mv /root/away/* /var/lib/softhsm/tokens'"
fi
as_admin "sudo apt-get remove -y chancery" >/dev/null 2>&1
check "removed, it is stopped and disabled" '! pgrep -u chancery,chancery-hsm && ! systemctl is-enabled chancery chancery-hsm'
as_admin "sudo apt-get install -y chancery && sudo systemctl enable --now chancery-hsm chancery" >/dev/null 2>&1
check "installed again, it goes on with its keys and data" "$ready"
as_admin "sudo apt-get purge -y chancery" 2>&1 | grep "data stays in" || { echo "FAILED: purge does not say what stays"; exit 1; }
check "the data is there after a purge" "sudo test -s /var/lib/chancery-journal/intents && sudo grep -q ca.lab.internal /etc/chancery/chancery.yaml"
echo "$release with $database: 1 passed, 0 failed"
