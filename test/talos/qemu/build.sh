#!/usr/bin/env bash
# Builds the images of the virtual machine into _local/talos/qemu. It needs the output of "test/talos/build.sh programs programs-1.14".
#
#   medium.iso               the install medium, with the previous release of Talos
#   installers/VERSION.tar   the only layer of an installer image, for both releases
#   root, bin, *.tag         the control plane for run.sh. A container cannot upgrade, so it starts with the newest release.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
# shellcheck source=test/talos/rootfs.sh
. ../rootfs.sh
built=$(cd ../../../_local/talos && pwd)
out=$built/qemu
work=$out/work

./download.sh "$built/debian"
tools=$built/debian/tools
linux=$(cat "$built/debian/kernel/version")
rm -rf "$out"
mkdir -p "$work/empty" "$out/installers"
ln -s -t "$out" ../programs/{root,bin,etcd.tag,pause.tag}

root=$work/root
initramfs=$work/initramfs
squash() { mksquashfs "$1" "$2" -comp lz4 -all-root -noappend -quiet -no-progress; }

mkdir -p "$initramfs/modules"
install init.sh "$initramfs/init"
install "$tools/bin/busybox" "$initramfs"
squash "$work/empty" "$initramfs/0.sqsh"
# init.sh needs ahci before sd_mod. The medium gets the last path.
modules=(loop squashfs overlay xfs configfs efivarfs vfat nls_cp437 nls_ascii nls_utf8 virtio_rng virtio_net ahci sd_mod xhci_pci
	usb_storage nf_tables nft_ct bridge br_netfilter veth)
modprobe --config /dev/null --dirname "$built/debian/kernel" --set-version "$linux" --show-depends --all "${modules[@]}" |
	awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r module; do
	name=$(basename "$module" .xz)
	xz --decompress --stdout "$module" >"$initramfs/modules/$name"
	echo "$name" >>"$initramfs/modules/order"
done

# The root file system is that of a container, with real devices in place of the extension service.
fill_root() { # MODULE
	local name talos
	rm -rf "$root"
	cp -a "$built/$1/root" "$root"
	rm -r "$root"/usr/{etc/in-container,local/etc/containers,local/lib/containers}
	mv "$root/usr/libexec/runc" "$root/usr/bin"
	cp -r root/. "$root"
	ln -s bin "$root/usr/sbin"
	ln -s lts_6.18.conf "$root/usr/share/xfsprogs/mkfs/lts_7.3.conf"
	for name in poweroff reboot sandboxd; do ln -s init "$root/usr/bin/$name"; done
	add_binaries "$root" /usr/bin nft xfs_growfs xfs_repair mkfs.vfat modprobe "$tools/bin/udevadm"
	add_binaries "$root" /usr/libexec mkfs.xfs
	install "$tools/bin/busybox" "$root/usr/libexec"
	ln -s udevadm "$root/usr/bin/systemd-udevd"
	add_binaries "$root" /usr/lib/udev "$tools"/lib/udev/{ata_id,scsi_id}
	install -D -m 644 -t "$root/usr/lib/udev/rules.d" "$tools"/lib/udev/rules.d/{60-persistent-storage,75-net-*,80-net-*}.rules
	talos=$(GOWORK=off go -C "../$1" list -m -f '{{.Dir}}' github.com/siderolabs/talos)
	install -D -m 644 -t "$root/usr/lib/systemd/network" "$talos/hack/udevd/99-default.link"
	touch "$root/usr/lib/udev/hwdb.bin"
}

pack_initramfs() { # MODULE
	fill_root "$1"
	install "$built/$1/bin/init" "$initramfs/talos-init"
	mv "$root/etc/extensions.yaml" "$initramfs"
	touch "$root/etc/extensions.yaml"
	squash "$root" "$initramfs/rootfs.sqsh"
	(cd "$initramfs" && find . | cpio --create --format newc --quiet) >"$work/initrd"
}

# Talos demands pti=on. The later nopti overrides it, and saves time in an emulator. Without kexec, each reboot needs the boot loader.
arguments='talos.platform=metal talos.dashboard.disabled=1 console=ttyS0 printk.devkmsg=on slab_nomerge pti=on nopti mitigations=off'
arguments+=' lsm=yama oops=panic panic=10 tsc=reliable sysctl.kernel.kexec_load_disabled=1'
unified_kernel() { # FILE KERNEL-ARGUMENTS
	printf %s "$2" >"$work/cmdline"
	objcopy --add-section .osrel="$root/etc/os-release" --change-section-vma .osrel=0x20000 \
		--add-section .cmdline="$work/cmdline" --change-section-vma .cmdline=0x30000 \
		--add-section .linux="$built/debian/kernel/lib/modules/$linux/vmlinuz" --change-section-vma .linux=0x40000 \
		--add-section .initrd="$work/initrd" --change-section-vma .initrd=0x3000000 \
		"$tools/lib/systemd/boot/efi/linuxx64.efi.stub" "$1"
}

pack_installer() { # MODULE
	local installer=$work/installer version
	version=$(grep -oP '^VERSION_ID=\K.*' "$built/$1/root/etc/os-release")
	echo "The virtual machine gets Talos $version on Linux $linux."
	new_root "$installer"
	add_binaries "$installer" /usr/bin mkfs.vfat
	install "$built/$1/bin/installer" "$installer/usr/bin"
	install -D "$tools/lib/systemd/boot/efi/systemd-bootx64.efi" "$installer/usr/install/amd64/systemd-boot.efi"
	unified_kernel "$installer/usr/install/amd64/vmlinuz.efi" "$arguments"
	tar -C "$installer" -cf "$out/installers/$version.tar" .
}

pack_initramfs programs-1.14
pack_installer programs-1.14

# Like Talos's own ISO, the medium halts if Talos is on a disk. So an installed machine that runs has booted from its disk.
mkdir -p "$work/EFI/BOOT"
unified_kernel "$work/EFI/BOOT/BOOTX64.EFI" "$arguments talos.halt_if_installed=1"
mkfs.vfat -C "$work/efi.img" $(($(du -sk --apparent-size "$work/EFI" | cut -f1) + 4096)) >/dev/null
mcopy -s -i "$work/efi.img" "$work/EFI" ::
xorriso -report_about SORRY -as mkisofs -volid TALOS -append_partition 2 0xef "$work/efi.img" -o "$out/medium.iso" "$work/empty" 2>&1 |
	sed '/^xorriso [0-9]/d; /^$/d'

pack_initramfs programs
pack_installer programs
rm -r "$work"
