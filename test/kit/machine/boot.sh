# Runs in a mount namespace of its own, so that no mount outlives it.
# Arguments: an empty folder, a unique name, host names, files for admin.
layer=${1:?} name=$2 hosts=$3
shift 3
root=$layer/root
mount -t tmpfs tmpfs "$layer"
mkdir "$layer/upper" "$layer/work" "$root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$layer/upper,workdir=$layer/work" "$root"

# The copy has the host's programs, but not its services, homes, tokens or CA. Without package lists, apt is content with what is there.
for folder in etc/systemd/system home root var/lib/apt/lists var/lib/softhsm/tokens; do
	mount -t tmpfs tmpfs "$root/$folder"
	chown --reference="/$folder" "$root/$folder"
	chmod --reference="/$folder" "$root/$folder"
done
[ ! -e /var/lib/dpkg/info/chancery.list ] || chroot "$root" dpkg --purge chancery
rm -rf "$root/etc/chancery" "$root/var/lib/chancery" "$root/var/lib/chancery-journal" "$root/var/lib/chancery-hsm"
for user in chancery chancery-hsm; do # they may be in groups that a fresh machine would not give them
	! grep -q "^$user:" "$root/etc/passwd" || chroot "$root" usermod --groups "" $user
done
rm -f "$root/etc/machine-id" "$root/etc/hosts" "$root/etc/fstab" "$root/usr/sbin/policy-rc.d"
rm -f "$root/var/lib/man-db/auto-update" # or each installation indexes all manual pages
chroot "$root" systemd-machine-id-setup # without an ID, systemd takes this for a first boot and enables every service

echo ca >"$root/etc/hostname"
echo "127.0.0.1 localhost ca $hosts" >"$root/etc/hosts"
chroot "$root" useradd --create-home --shell /bin/bash --gid users admin
printf 'admin ALL=(ALL) NOPASSWD: ALL\nDefaults env_keep += DEBIAN_FRONTEND\n' >"$root/etc/sudoers.d/admin"
[ $# = 0 ] || cp -r "$@" "$root/home/admin"
chroot "$root" chown -R admin: /home/admin

# Each systemd needs a control group of its own. It goes below ours, in each hierarchy that systemd uses (cgroups(7)).
enter() { # a hierarchy's mount point, and its name in /proc/self/cgroup
	[ -e "$1/cgroup.procs" ] || return 0
	group=$1$(sed -n "s/^[0-9]*:$2://p" /proc/self/cgroup)/$name
	mkdir "$group"
	echo $$ >"$group/cgroup.procs"
}
enter /sys/fs/cgroup ""
enter /sys/fs/cgroup/unified ""
enter /sys/fs/cgroup/systemd name=systemd

mkdir -p /run/systemd/nspawn
mount -t tmpfs tmpfs /run/systemd/nspawn # it wants a mount of its own
# A real machine can read the state of its clock. This one still lacks the capability to set it.
exec systemd-nspawn --quiet --directory "$root" --machine "$name" --hostname ca --system-call-filter=adjtimex \
	--private-network --register=no --keep-unit --resolv-conf=off --link-journal=no --boot systemd.unit=basic.target </dev/null
