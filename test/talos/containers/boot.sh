#!/usr/bin/env bash
# The first process of a machine. It prepares what a container engine would, and becomes Talos. It ends when Talos reboots.
#
#   isolate.sh boot.sh
#
# machine.go describes the variables. File descriptor 3 is the network namespace that has the bridge.
set -euo pipefail
[ $$ = 1 ] || { echo "boot.sh: run it with isolate.sh" >&2 && exit 1; }

# At a reset, the extension service leaves a file for each partition to erase.
state=$DATA/system/state
[ ! -e "$state/erase-EPHEMERAL" ] || rm -r "${DATA:?}"/{etc,var} "$state/erase-EPHEMERAL"
[ ! -e "$state/erase-STATE" ] || rm -r "$state"
root=$DATA/root
mkdir -p "$root"

# The root must not be on a disk. Before a reboot, Talos unmounts all disks, and for the root that makes the whole disk read-only.
mount -t tmpfs -o mode=755 root "$root"
cp -a "$IMAGE/." "$root"
for directory in etc/cni run system; do mount -t tmpfs -o mode=755 tmpfs "$root/$directory"; done
keep() { mkdir -p "$1" "$root/$2" && mount --bind "$1" "$root/$2"; }
for directory in etc/kubernetes system/state var; do keep "$DATA/$directory" "$directory"; done
keep "$LOGS" var/log
mkdir -p "$root/system/run/hardware"

echo "$NAME" | tee /proc/sys/kernel/hostname >"$root/etc/hostname"
nsenter --net=/proc/self/fd/3 ip link add master "$BRIDGE" up type veth peer name eth0 address "$MAC" netns 1
exec 3<&-
ip address add "$ADDRESS" dev eth0
ip link set eth0 up
ip route add default via "$GATEWAY"
echo "nameserver $GATEWAY" >"$root/etc/resolv.conf"
mkdir "$root/opt/cni/net.d"
cat >"$root/opt/cni/net.d/pods.conflist" <<END
{
	"cniVersion": "1.0.0", "name": "pods",
	"plugins": [{
		"type": "bridge", "bridge": "pods", "isGateway": true, "hairpinMode": true,
		"ipam": {"type": "host-local", "dataDir": "/run/cni", "ranges": [[{"subnet": "$PODS"}]], "routes": [{"dst": "0.0.0.0/0"}]}
	}]
}
END

# The machine sees no device of the computer. Its kmsg is another name for null.
for device in null:3 kmsg:3 zero:5 full:7 random:8 urandom:9; do mknod -m 666 "$root/dev/${device%:*}" c 1 "${device#*:}"; done
ln -s /proc/self/fd "$root/dev/fd"

# Talos and the kubelet set parameters of the whole kernel. They get copies; only those of their own network are real.
mount -t proc proc "$root/proc"
mount -t tmpfs -o mode=755 sysctl "$root/proc/sys"
# Some parameters refuse to be read.
(cd /proc/sys && find fs kernel user vm -xdev -type f -perm -o=r -exec cp --parents -t "$root/proc/sys" {} + 2>/dev/null) || true
cat /proc/sys/kernel/random/uuid >"$root/proc/sys/kernel/random/boot_id"
mkdir "$root/proc/sys/net"
mount --bind /proc/sys/net "$root/proc/sys/net"
replace() { echo "$2" >"$root/run/${1##*/}" && mount --bind "$root/run/${1##*/}" "$root$1"; }
replace /proc/cmdline ''
[ ! -e /proc/sysrq-trigger ] || replace /proc/sysrq-trigger ''
# Talos cannot lower the OOM scores of its services here. It accepts that only in a user namespace, which it detects by this file.
replace /proc/1/uid_map '0 0 65536'

mount -t sysfs -o ro sysfs "$root/sys"
mount --rbind /sys/fs/cgroup "$root/sys/fs/cgroup"
# The kubelet and the extension service read the identity of the machine from DMI.
mkdir -p "$root"/run/class/{dmi/id,net}
echo "$UUID" >"$root/run/class/dmi/id/product_uuid"
echo "$SERIAL" >"$root/run/class/dmi/id/product_serial"
mount --bind "$root/sys/class/net" "$root/run/class/net"
mount --rbind "$root/run/class" "$root/sys/class"
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
	# Talos creates its cgroups below its own. In version 2, that one must have no other process.
	mkdir /sys/fs/cgroup/talos
	echo $$ >/sys/fs/cgroup/talos/cgroup.procs
fi

cd "$root"
pivot_root . .
/usr/bin/umount --lazy --no-mtab .
cd /
# These capabilities reach beyond the namespaces: power, modules, clock, hardware, priorities, logs and security policies.
dropped=-sys_boot,-sys_module,-sys_time,-wake_alarm,-sys_rawio,-sys_nice,-sys_resource,-syslog,-audit_control,-mac_admin,-mac_override
exec /usr/bin/setpriv --bounding-set "$dropped" --inh-caps -all /usr/bin/env --ignore-environment /sbin/init
