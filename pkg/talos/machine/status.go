package machine

import (
	"context"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/remark"
)

// maxUnmet limits the number of conditions. Talos has five.
const maxUnmet = 16

func (s *session) Status(ctx context.Context) (Status, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var status Status
	machineStatus, err := safe.StateGetByID[*runtime.MachineStatus](ctx, s.cosi, runtime.MachineStatusID)
	if err == nil {
		spec := machineStatus.TypedSpec()
		status.Stage = spec.Stage.String()
		status.Ready = spec.Status.Ready
		for _, unmet := range spec.Status.UnmetConditions[:min(maxUnmet, len(spec.Status.UnmetConditions))] {
			status.Unmet = append(status.Unmet, remark.Clean(unmet.Name+": "+unmet.Reason))
		}
	} else if !apid.NotProvided(err) {
		return Status{}, s.readError(ctx, OpStatus, err)
	}

	status.TalosVersion, err = s.talosVersion(ctx)
	if err != nil && !apid.NotProvided(err) {
		return Status{}, s.readError(ctx, OpStatus, err)
	}
	hostname, err := safe.StateGetByID[*network.HostnameStatus](ctx, s.cosi, network.HostnameID)
	if err == nil {
		status.Hostname = remark.Clean(hostname.TypedSpec().Hostname)
	} else if !apid.NotProvided(err) {
		return Status{}, s.readError(ctx, OpStatus, err)
	}

	status.Schematic, err = s.schematic(ctx)
	if err != nil && !apid.NotProvided(err) {
		return Status{}, s.readError(ctx, OpStatus, err)
	}
	status.APIServerImage, err = s.apiServerImage(ctx)
	if err != nil && !apid.NotProvided(err) {
		return Status{}, s.readError(ctx, OpStatus, err)
	}
	return status, nil
}

// talosVersion returns the version that runs. Talos 1.9 has no resource for it.
func (s *session) talosVersion(ctx context.Context) (string, error) {
	version, err := safe.StateGetByID[*runtime.Version](ctx, s.cosi, "version")
	if err == nil {
		return remark.Clean(version.TypedSpec().Version), nil
	}
	if !apid.NotProvided(err) {
		return "", err
	}
	response, err := s.machine.Version(ctx, &emptypb.Empty{})
	if len(response.GetMessages()) == 0 {
		return "", err
	}
	return remark.Clean(response.GetMessages()[0].GetVersion().GetTag()), nil
}

// schematic returns the id of the schematic. The image factory records it as the version of an extension.
func (s *session) schematic(ctx context.Context) (string, error) {
	extensions, err := safe.StateListAll[*runtime.ExtensionStatus](ctx, s.cosi)
	if err != nil {
		return "", err
	}
	for extension := range extensions.All() {
		if metadata := extension.TypedSpec().Metadata; metadata.Name == "schematic" {
			return remark.Clean(metadata.Version), nil
		}
	}
	return "", nil
}

// apiServerImage returns the image of the API server's container if that is ready.
func (s *session) apiServerImage(ctx context.Context) (string, error) {
	pods, err := safe.StateListAll[*k8s.StaticPodStatus](ctx, s.cosi)
	if err != nil {
		return "", err
	}
	for pod := range pods.All() {
		if !strings.HasPrefix(pod.Metadata().ID(), "kube-system/kube-apiserver-") {
			continue
		}
		containers, _ := pod.TypedSpec().PodStatus["containerStatuses"].([]any)
		for _, item := range containers {
			container, _ := item.(map[string]any)
			name, _ := container["name"].(string)
			ready, _ := container["ready"].(bool)
			image, _ := container["image"].(string)
			if name == "kube-apiserver" && ready {
				return remark.Clean(image), nil
			}
		}
	}
	return "", nil
}
