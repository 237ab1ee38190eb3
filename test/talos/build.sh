#!/usr/bin/env bash
# Builds real Talos into _local/talos, from the modules that a go.mod names. The source of Talos stays unchanged:
#
#   build.sh MODULE...   each is a directory beside this script: programs or programs-1.14
#
#   MODULE/bin    Talos, containerd and etcd
#   MODULE/root   the root file system of a machine
#   base.tar      the layer that all container images share
#   bin           the binaries from the containers directory
#   kubernetes    two versions of Kubernetes from conda-forge. The tests install the first, and upgrade to the second.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
# shellcheck source=test/talos/rootfs.sh
. ./rootfs.sh
mkdir -p ../../_local/talos
out=$(cd ../../_local/talos && pwd)

for version in 1.33.4 1.34.3; do
	[ -x "$out/kubernetes/v$version/bin/kubelet" ] || micromamba create --quiet --yes --prefix "$out/kubernetes/v$version" \
		--override-channels --channel conda-forge "kubernetes-server=$version"
done

../../hack/build.sh "$out/bin/" -ldflags "-s -w" ./containers/...

base=$out/base
new_root "$base"
add_binaries "$base" /usr/bin mount umount nft sleep
add_libraries "$base" "$out"/kubernetes/*/bin/kubelet
install -m 644 /etc/protocols "$base/etc"
echo root:x:0:0::/: >"$base/etc/passwd"
ln -s /run "$base/var/run"
tar -C "$base" -cf "$out/base.tar" .
rm -r "$base"

# The Talos modules are outside the workspace.
export GOWORK=off
source_of() { go -C "$module" list -m -f '{{.Dir}}' "$1"; }

# The module proxy does not have siderolink v0.3.20. Talos 1.15 needs two fields of it, which a copy of the older version gets here.
# No test uses SideroLink.
adapt_siderolink() { # MODFILE
	local library=github.com/siderolabs/siderolink copy=$out/$module/siderolink
	go -C "$module" mod download "$library"
	rm -rf "$copy"
	cp -r --no-preserve=mode "$(source_of "$library")" "$copy"
	sed -i -e '/^type ProvisionRequest struct/,/^}/ s/^}/PresharedKeySupported *bool }/' \
		-e '/^type ProvisionResponse struct/,/^}/ s/^}/PresharedKey string }/' "$copy/api/siderolink/provision.pb.go"
	go mod edit -replace "$library=$copy" "$1"
}

for module; do
	bin=$out/$module/bin
	modfile=$out/$module/build.mod
	install -D -m 644 "$module/go.mod" "$modfile"
	install -m 644 "$module/go.sum" "${modfile%.mod}.sum"
	[ "$module" != programs ] || adapt_siderolink "$modfile"
	(cd "$module" && ../../../hack/build.sh "$bin/" -modfile "$modfile" \
		-tags tcell_minimal,grpcnotrace,no_btrfs,no_zfs,no_devmapper -ldflags "-s -w" tool)
	ln -sfn server "$bin/etcd"
	talos=$(source_of github.com/siderolabs/talos)
	machinery=$(source_of github.com/siderolabs/talos/pkg/machinery)
	# The mirror needs the tags of the images that Talos and containerd pull by default.
	grep -oP '\bDefaultEtcdVersion = "\K[^"]+' "$machinery/constants/constants.go" >"$out/$module/etcd.tag"
	containerd=$(source_of github.com/containerd/containerd/v2)
	grep -oP '\bDefaultSandboxImage = ".*:\K[^"]+' "$containerd/internal/cri/config/config.go" >"$out/$module/pause.tag"

	root=$out/$module/root
	new_root "$root"
	cp -r containers/root/. "$root"
	mkdir -p "$root"/{dev,proc,sys,system,usr/etc,usr/lib/modules,usr/local/lib/kubelet/credentialproviders}
	mkdir -p "$root"/{etc/cni,etc/cri/conf.d/hosts,etc/kubernetes,etc/ssl/certs,usr/share/spdx}
	touch "$root"/{etc/nfsmount.conf,usr/etc/in-container}
	install -D -m 644 "$talos/hack/containerd.toml" "$root/etc/containerd/config.toml"
	install -m 644 "$talos/hack/cri-containerd.toml" "$root/etc/cri/containerd.toml"
	install -m 644 "$talos/hack/cri-plugin.part" "$root/etc/cri/conf.d/00-base.part"
	install -m 644 "$machinery/version/os-release" "$root/etc"
	install "$bin/machined" "$root/usr/bin/init"
	install -t "$root/usr/bin" "$bin"/{containerd,containerd-shim-runc-v2} "$out/bin/runc"
	install -D -t "$root/usr/local/lib/containers/hardware" "$out/bin/hardware"
	add_binaries "$root" /usr/libexec runc
	add_binaries "$root" /opt/cni/bin /usr/lib/cni/{bridge,host-local,loopback}
	# boot.sh needs these after it has changed the root.
	add_binaries "$root" /usr/bin umount setpriv env
done
