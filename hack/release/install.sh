#!/bin/sh
# Installs fieldplane from this directory. It works air-gapped.
#
#   ./install.sh --registry registry.example.com/fieldplane   copies the images to a registry, then installs
#   ./install.sh --containerd                                 loads the images into containerd on this node, then installs
#
#   --images-only        do not install. Use it on all other nodes with --containerd, and before an installation with Helm
#   --manifest FILE      install this file instead of install.yaml
#   --storage-node NODE  keep the store in /var/mnt/fieldplane on this node, for clusters without a StorageClass. The directory must exist.
#                        This command creates it on Talos 1.12 and later:
#                        talosctl -n ADDRESS patch machineconfig \
#                          -p '{"apiVersion": "v1alpha1", "kind": "UserVolumeConfig", "name": "fieldplane", "volumeType": "directory"}'
set -eu

fail() {
	echo "install.sh: $*" >&2
	exit 1
}

check_version() {
	resources=$(kubectl get --raw /apis/admissionregistration.k8s.io/v1)
	echo "$resources" | grep -q validatingadmissionpolicies ||
		fail "the cluster has no ValidatingAdmissionPolicy. Upgrade it to Kubernetes 1.30 or later"
}

check_storage_node() {
	nodes=$(kubectl get nodes -l "kubernetes.io/hostname=$storage_node" -o name)
	[ -n "$nodes" ] ||
		fail "--storage-node is $storage_node, but no node has this host name. See kubectl get nodes -L kubernetes.io/hostname"
	phase=$(kubectl get pv fieldplane-apiserver --ignore-not-found -o 'jsonpath={.status.phase}')
	[ "$phase" != Released ] ||
		fail "PersistentVolume fieldplane-apiserver belongs to a deleted claim. Delete it; its files stay on the node"
}

check_storage_class() {
	# The manifest may need no volume, or have its own.
	grep -q '^kind: PersistentVolumeClaim$' "$manifest" || return 0
	! grep -qE '^kind: (PersistentVolume|StorageClass)$' "$manifest" || return 0
	phase=$(kubectl -n fieldplane-system get pvc fieldplane-apiserver --ignore-not-found -o 'jsonpath={.status.phase}')
	[ "$phase" != Bound ] || return 0

	class=$(kubectl create --dry-run=client --validate=false -f "$manifest" -o 'jsonpath={.spec.storageClassName}')
	volumes=$(kubectl get pv -o 'jsonpath={range .items[*]}{.status.phase}/{.spec.storageClassName}{"\n"}{end}')
	! echo "$volumes" | grep -qxF -e "Available/$class" -e "Pending/$class" || return 0
	if [ -n "$class" ]; then
		kubectl get storageclass "$class" >/dev/null ||
			fail "storageClassName is $class, but the cluster has no such StorageClass. Change it in $manifest"
	else
		kubectl get storageclass 2>/dev/null | grep -qF '(default)' ||
			fail "the cluster has no default StorageClass. Set storageClassName in $manifest, or use --storage-node on Talos." \
				"The first lines of this file explain it"
	fi
}

# The server creates the APIServices when it is ready. kubectl wait has --for=create only since version 1.31.
wait_for_api() {
	set -- apiservice/v1alpha1.physical.fieldplane.dev apiservice/v1alpha1.talos.fieldplane.dev
	for _ in $(seq 30); do
		! kubectl get "$@" >/dev/null 2>&1 || break
		sleep 1
	done
	kubectl wait --for=condition=Available --timeout=1m "$@"
}

directory=$(dirname "$0")
registry='' containerd='' storage_node='' install=yes manifest=$directory/install.yaml
while [ $# -gt 0 ]; do
	case $1 in
	--registry | --manifest | --storage-node)
		[ $# -gt 1 ] || fail "$1 needs a value"
		case $1 in --registry) registry=${2%/} ;; --storage-node) storage_node=$2 ;; *) manifest=$2 ;; esac
		shift
		;;
	--containerd) containerd=yes ;;
	--images-only) install='' ;;
	*) fail "unknown option $1. The first lines of this file explain the options" ;;
	esac
	shift
done
[ -n "$registry$containerd" ] || fail "set --registry REGISTRY or --containerd"
if [ -n "$install" ]; then
	[ -f "$manifest" ] || fail "$manifest does not exist"
	command -v kubectl >/dev/null || fail "kubectl is missing. Install it, or use --images-only"
	check_version
	if [ -n "$storage_node" ]; then check_storage_node; else check_storage_class; fi
fi

if [ -n "$registry" ]; then
	case "$(uname -sm)" in
	"Linux x86_64") arch=amd64 ;;
	"Linux aarch64") arch=arm64 ;;
	*) fail "no binary for $(uname -sm). Use a computer with Linux on amd64 or arm64" ;;
	esac
	[ -d "$directory/release/$arch" ] || fail "this bundle has no binary for this computer. Build it with linux/$arch in PLATFORMS"
	"$directory/release/$arch/release" push "$registry" "$directory/images" "$directory/artifacts"
fi
if [ -n "$containerd" ]; then
	tar -C "$directory/images" -c . | ctr --namespace k8s.io images import - >/dev/null
	# When the disk fills up, the kubelet deletes unused images unless they are pinned. Without a registry, it could not get them again.
	for image in $(ctr --namespace k8s.io images list --quiet | grep '^registry.invalid/fieldplane/'); do
		ctr --namespace k8s.io images label "$image" io.cri-containerd.pinned=pinned >/dev/null
	done
fi
[ -n "$install" ] || exit 0

[ -z "$storage_node" ] || sed "s|NODE|$storage_node|" "$directory/local-volume.yaml" | kubectl apply -f -
sed "s|registry.invalid/fieldplane/|${registry:-registry.invalid/fieldplane}/|" "$manifest" | kubectl apply -f -
if ! kubectl -n fieldplane-system rollout status deployment/fieldplane-apiserver --timeout=5m || ! wait_for_api; then
	kubectl -n fieldplane-system get events --field-selector type=Warning >&2
	fail "the API is not available. See the Events above, and kubectl -n fieldplane-system logs deployment/fieldplane-apiserver"
fi
