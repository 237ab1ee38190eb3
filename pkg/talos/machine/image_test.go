package machine

import (
	"errors"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestPullNamesImageAndNamespace(t *testing.T) {
	n := newNode(t, theCluster())
	client := n.session(t, Access{Bundle: theCluster(), Role: RoleOperator})
	for system, want := range map[bool]common.ContainerdNamespace{
		false: common.ContainerdNamespace_NS_CRI,
		true:  common.ContainerdNamespace_NS_SYSTEM,
	} {
		n.pull = func(req *machineapi.ImagePullRequest) error {
			assert.Equal(t, want, req.GetNamespace())
			assert.Equal(t, "r.example/a:v1", req.GetReference())
			return nil
		}
		assert.NoError(t, client.PullImage(t.Context(), Image{Name: "r.example/a:v1", System: system}))
	}
}

func TestPullErrorsAreShortAndWithoutCredentials(t *testing.T) {
	const steps = "1 error(s) occurred:\n\t" + `failed to pull image "r.example/a:v1": failed to resolve reference "r.example/a:v1": `
	n := newNode(t, theCluster())
	client := n.session(t, Access{Bundle: theCluster(), Role: RoleOperator})
	for _, tc := range []struct {
		code          codes.Code
		message, want string
	}{
		{codes.NotFound, steps + "not found", "Rejected: image r.example/a:v1 does not exist"},
		{codes.Unknown, steps + `failed to do request: Head "https://me:secret@r.example/v2/a": dial tcp: no such host`,
			"NodeError: image r.example/a:v1: Head: dial tcp: no such host"},
		{codes.Unknown, steps + "unexpected status from https://r.example/blob?signature=secret 403 Forbidden",
			"NodeError: image r.example/a:v1: unexpected status from 403 Forbidden"},
		{codes.Unavailable, "", "NodeError: image r.example/a:v1: Unavailable"},
		{codes.PermissionDenied, "not authorized", "Denied: image r.example/a:v1: not authorized"},
	} {
		n.pull = func(*machineapi.ImagePullRequest) error { return status.Error(tc.code, tc.message) }
		err := client.PullImage(t.Context(), Image{Name: "r.example/a:v1"})
		require.EqualError(t, err, "pull image 192.0.2.1: "+tc.want)
		assert.NoError(t, errors.Unwrap(err))
	}
}

func TestStatusShowsOnlyReadyAPIServer(t *testing.T) {
	container := func(name string, image, ready any) []any {
		return []any{map[string]any{"name": name, "image": image, "ready": ready}}
	}
	const id = "kube-system/kube-apiserver-cp-1"
	for _, tc := range []struct {
		name, id   string
		containers any
		want       string
	}{
		{"ready", id, container("kube-apiserver", "a\x1b:v1", true), "a:v1"},
		{"not ready", id, container("kube-apiserver", "a:v1", false), ""},
		{"another container", id, container("proxy", "a:v1", true), ""},
		{"another namespace", "default/kube-apiserver-cp-1", container("kube-apiserver", "a:v1", true), ""},
		{"wrong types", id, append(container("kube-apiserver", []any{1.0}, true), "text"), ""},
		{"no list", id, "text", ""},
	} {
		n := newNode(t, theCluster())
		pod := k8s.NewStaticPodStatus(k8s.NamespaceName, tc.id)
		pod.TypedSpec().PodStatus = map[string]any{"containerStatuses": tc.containers}
		n.put(t, pod)
		have, err := n.session(t, Access{Bundle: theCluster(), Role: RoleReader}).Status(t.Context())
		require.NoError(t, err, tc.name)
		assert.Equal(t, tc.want, have.ControlPlaneImages[k8s.APIServerID], tc.name)
	}
}

func TestStatusShowsSchematic(t *testing.T) {
	schematic := strings.Repeat("5a", 32)
	n := newNode(t, theCluster())
	for _, extension := range [][3]string{
		{"0", "iscsi-tools", "v0.2.0"}, {"1", "schematic", schematic}, {"2", "zfs", "2.3"},
		{"3", "modules.dep", "6.18"},
	} {
		r := runtime.NewExtensionStatus(runtime.NamespaceName, extension[0])
		r.TypedSpec().Metadata.Name = extension[1]
		r.TypedSpec().Metadata.Version = extension[2]
		n.put(t, r)
	}
	have, err := n.session(t, Access{Bundle: theCluster(), Role: RoleReader}).Status(t.Context())
	require.NoError(t, err)
	assert.Equal(t, schematic, have.Schematic)
	assert.Equal(t, []string{"iscsi-tools", "zfs"}, have.Extensions)
}
