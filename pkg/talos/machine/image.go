package machine

import (
	"cmp"
	"context"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc/codes"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// pullTimeout limits a pull. It is enough for 300 MB at 4 Mbit/s. Up to Talos 1.13, a node that cannot reach the registry, or that
// the registry refuses, tries again for 20 minutes and reports nothing meanwhile.
const pullTimeout = 10 * time.Minute

// PullImage uses the call of the machine service, because Talos 1.9 to 1.14 have it. The image service exists only since 1.13.
func (s *session) PullImage(ctx context.Context, image Image) error {
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	request := &machineapi.ImagePullRequest{Namespace: common.ContainerdNamespace_NS_CRI, Reference: image.Name}
	if image.System {
		request.Namespace = common.ContainerdNamespace_NS_SYSTEM
	}
	// Older nodes have only this call.
	_, err := client.FilterMessages(s.machine.ImagePull(ctx, request))
	if err == nil {
		return nil
	}
	return s.pullError(ctx, image.Name, err)
}

// pullError explains a failed pull. It does not keep the cause, because the URLs in a node's message may contain credentials.
func (s *session) pullError(ctx context.Context, image string, err error) error {
	failure := s.codeError(ctx, OpPull, errorRules{}, err)
	name := apid.Clean(image)
	code := client.StatusCode(err)
	switch {
	case code == codes.NotFound:
		failure.Class = nodeerror.Rejected
		failure.Detail = "image " + name + " does not exist"
	case code == codes.DeadlineExceeded && s.channel.ReadError() == nil:
		failure.Class = nodeerror.NodeError
		failure.Detail = "image " + name + " did not arrive in time: check that the machine can reach the registry and may read the image"
	default:
		reason := cmp.Or(apid.Scrub(withoutPullNoise(client.Status(err).Message())), code.String())
		failure.Detail = "image " + name + ": " + reason
	}
	return failure
}
