#!/usr/bin/env bash
# Builds what the tests need into _local/bin: kubelet, kube-proxy, containerd, the image of the pods' sandboxes, and Helm.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

# The control plane must not be older than the kubelet.
KUBERNETES=source ../build.sh ./framework/localcluster/nodecomponents
bin=$(cd ../../_local/bin && pwd)
ln -sfn nodecomponents "$bin/kubelet"
ln -sfn nodecomponents "$bin/kube-proxy"
(cd helm && GOWORK=off ../../../hack/build.sh "$bin/" -ldflags "-s -w" tool)

# It is no dependency of the test module, whose modules it would change to other versions.
containerd=github.com/containerd/containerd/v2/cmd version=v2.4.3
[ -x "$bin/containerd" ] || echo "Building containerd. It takes about 3 minutes on 2 cores."
GOBIN=$bin CGO_ENABLED=0 go install -tags no_btrfs,no_zfs,no_devmapper -ldflags "-s -w" \
	"$containerd/containerd@$version" "$containerd/containerd-shim-runc-v2@$version" "$containerd/ctr@$version"

dir=$(mktemp -d)
trap 'rm -r "$dir"' EXIT
cd "$dir"
printf '#include <unistd.h>\nint main(void) { return pause(); }\n' | gcc -static -o pause -x c -
tar -cf layer.tar pause
cat >config.json <<END
{
	"architecture": "$(go env GOARCH)", "os": "linux", "config": {"Entrypoint": ["/pause"]},
	"rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <layer.tar | cut -d' ' -f1)"]}
}
END
echo '[{"Config": "config.json", "RepoTags": ["localhost/pause:latest"], "Layers": ["layer.tar"]}]' >manifest.json
tar -cf "$bin/pause.tar" config.json layer.tar manifest.json
