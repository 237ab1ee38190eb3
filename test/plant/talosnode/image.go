package talosnode

import (
	"context"
	"regexp"
	"slices"
	"strconv"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// lastKubernetesPatch is the highest patch version of Kubernetes that the simulated registries have.
const lastKubernetesPatch = 20

var (
	kubernetesPatch    = regexp.MustCompile(`/(?:kubelet|kube-[a-z-]+):v\d+\.\d+\.(\d+)`)
	installerVersion   = regexp.MustCompile(`:(v\d+\.\d+\.\d+(?:-[0-9A-Za-z.-]+)?)(?:@|$)`)
	installerSchematic = regexp.MustCompile(`installer(?:-secureboot)?/([0-9a-f]{64})[:@]`)
)

// imageExists reports whether the simulated registries have an image.
func (n *Node) imageExists(name string) bool {
	if match := kubernetesPatch.FindStringSubmatch(name); match != nil {
		if patch, err := strconv.Atoi(match[1]); err != nil || patch > lastKubernetesPatch {
			return false
		}
	}

	return !slices.Contains(n.options.MissingImages, name)
}

// ImagePull pulls an image. Without a registry, it waits until the client gives up, because a real node tries for 20 minutes.
func (a *apidAPI) ImagePull(ctx context.Context, req *machineapi.ImagePullRequest) (*machineapi.ImagePullResponse, error) {
	if req.GetNamespace() != common.ContainerdNamespace_NS_CRI && req.GetNamespace() != common.ContainerdNamespace_NS_SYSTEM {
		return nil, status.Errorf(codes.InvalidArgument, "invalid namespace %s", req.GetNamespace())
	}

	if a.node.Fault() == FaultNoRegistry {
		<-ctx.Done()

		return nil, status.FromContextError(ctx.Err()).Err()
	}

	if !a.node.imageExists(req.GetReference()) {
		return nil, status.Errorf(codes.NotFound, "error pulling image: %s: not found", req.GetReference())
	}

	a.node.record.addPull(Pulled{Name: req.GetReference(), System: req.GetNamespace() == common.ContainerdNamespace_NS_SYSTEM})

	return &machineapi.ImagePullResponse{Messages: []*machineapi.ImagePull{{}}}, nil
}

// release is a build of Talos.
type release struct {
	version  string
	contract *config.VersionContract
	// schematic is the id of the image factory's schematic, or "" if the build is not from the factory.
	schematic string
}

func newRelease(version string) (release, error) {
	contract, err := config.ParseContractFromVersion(version)

	return release{version: version, contract: contract}, err
}

// since reports whether the release is Talos 1.minor or later.
func (r release) since(minor int) bool { return r.contract.Minor >= minor }

// releaseOf returns the release that an installer image installs. If its tag is no version, that is the version of the boot medium.
func releaseOf(installer string, medium release) release {
	installed := medium

	if match := installerVersion.FindStringSubmatch(installer); match != nil {
		if tagged, err := newRelease(match[1]); err == nil {
			installed = tagged
		}
	}

	if match := installerSchematic.FindStringSubmatch(installer); match != nil {
		installed.schematic = match[1]
	}

	return installed
}

// TalosVersion returns the version that runs: that of the installation, or else that of the boot medium.
func (n *Node) TalosVersion() string { return n.release().version }

func (n *Node) release() release {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.running
}
