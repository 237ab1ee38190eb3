package talosnode

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// lastKubernetesPatch is the highest patch version of Kubernetes that the simulated registries have.
const lastKubernetesPatch = 20

var (
	kubernetesPatch = regexp.MustCompile(`/(?:kubelet|kube-[a-z-]+):v\d+\.\d+\.(\d+)`)
	tagAndDigest    = regexp.MustCompile(`[:@][^/]*$`)
)

// imageExists reports whether the simulated registries have an image.
func (n *Node) imageExists(name string) bool {
	if match := kubernetesPatch.FindStringSubmatch(name); match != nil {
		if patch, err := strconv.Atoi(match[1]); err != nil || patch > lastKubernetesPatch {
			return false
		}
	}

	if repositoryOf(name) == ghcrInstaller && n.releaseOf(name).since(14) {
		return false
	}

	return !slices.Contains(n.options.MissingImages, name)
}

// pull pulls an image. Without a registry, it waits until the client gives up, because a real node tries for 20 minutes.
func (n *Node) pull(ctx context.Context, image Pulled) error {
	if n.Fault() == FaultNoRegistry {
		<-ctx.Done()

		return status.FromContextError(ctx.Err()).Err()
	}

	if !n.imageExists(image.Name) {
		return status.Errorf(codes.NotFound, "error pulling image: %s: not found", image.Name)
	}

	n.record.addPull(image)

	return nil
}

func (a *apidAPI) ImagePull(ctx context.Context, req *machineapi.ImagePullRequest) (*machineapi.ImagePullResponse, error) {
	if req.GetNamespace() != common.ContainerdNamespace_NS_CRI && req.GetNamespace() != common.ContainerdNamespace_NS_SYSTEM {
		return nil, status.Errorf(codes.InvalidArgument, "invalid namespace %s", req.GetNamespace())
	}

	image := Pulled{Name: req.GetReference(), System: req.GetNamespace() == common.ContainerdNamespace_NS_SYSTEM}
	if err := a.node.pull(ctx, image); err != nil {
		return nil, err
	}

	return &machineapi.ImagePullResponse{Messages: []*machineapi.ImagePull{{}}}, nil
}

// imageAPI is the image service of Talos 1.13 and later.
type imageAPI struct {
	machineapi.UnimplementedImageServiceServer

	node *Node
}

// Pull reports its progress, and then the name of the image with a digest in place of its tag.
func (a *imageAPI) Pull(req *machineapi.ImageServicePullRequest, stream machineapi.ImageService_PullServer) error {
	store, err := storeOf(req.GetContainerd())
	if err != nil {
		return err
	}

	image := Pulled{Name: req.GetImageRef(), System: req.GetContainerd().GetNamespace() == common.ContainerdNamespace_NS_SYSTEM}
	if err := a.node.pull(stream.Context(), image); err != nil {
		return err
	}

	digest := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(image.Name)))
	pinned := repositoryOf(image.Name) + "@" + digest

	a.node.mu.Lock()
	if a.node.installers == nil {
		a.node.installers = make(map[string]string)
	}
	a.node.installers[store+pinned] = image.Name
	a.node.mu.Unlock()

	progress := &machineapi.ImageServicePullResponse_PullProgress{PullProgress: &machineapi.ImageServicePullProgress{LayerId: digest}}

	return errors.Join(
		stream.Send(&machineapi.ImageServicePullResponse{Response: progress}),
		stream.Send(&machineapi.ImageServicePullResponse{Response: &machineapi.ImageServicePullResponse_Name{Name: pinned}}),
	)
}

// storeOf returns a prefix for the images of one namespace of one containerd.
func storeOf(containerd *common.ContainerdInstance) (string, error) {
	switch namespace := containerd.GetNamespace(); {
	case namespace == common.ContainerdNamespace_NS_UNKNOWN:
		return "", status.Errorf(codes.InvalidArgument, "invalid containerd namespace %s", namespace)
	case namespace == common.ContainerdNamespace_NS_CRI && containerd.GetDriver() == common.ContainerDriver_CONTAINERD:
		return "", status.Error(codes.InvalidArgument, "cannot use CRI namespace with containerd driver")
	default:
		return fmt.Sprintf("%s/%s/", containerd.GetDriver(), namespace), nil
	}
}

// repositoryOf returns the name of an image without tag and digest.
func repositoryOf(image string) string { return tagAndDigest.ReplaceAllString(image, "") }
