#!/busybox sh
# shellcheck shell=dash
# The first process of the virtual machine. It loads the drivers that are built into Talos's own kernel, and becomes Talos's init.
set -e
/busybox mkdir -p /sys
/busybox mount -t sysfs sysfs /sys
scsi=/sys/bus/scsi

while read -r module; do
	if [ "$module" = sd_mod.ko ]; then
		# Linux probes disks in parallel, so their paths can change at each boot. Here they get them in the order of their ports.
		echo 0 >$scsi/drivers_autoprobe
		/busybox insmod "/modules/$module"
		for disk in "$scsi"/devices/*:0:0:0; do echo "${disk##*/}" >$scsi/drivers/sd/bind; done
		echo 1 >$scsi/drivers_autoprobe
	else
		/busybox insmod "/modules/$module"
	fi
done </modules/order

/busybox umount /sys
exec /talos-init
