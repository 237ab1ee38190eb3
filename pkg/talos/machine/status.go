package machine

import (
	"context"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
)

const (
	// maxUnmet limits the number of conditions. Talos has five.
	maxUnmet = 16
	// maxExtensions limits the number of system extensions.
	maxExtensions = 64
)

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
			status.Unmet = append(status.Unmet, apid.Clean(unmet.Name+": "+unmet.Reason))
			status.WaitsForTime = status.WaitsForTime || unmet.Name == "time"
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
		status.Hostname = apid.Clean(hostname.TypedSpec().Hostname)
	} else if !apid.NotProvided(err) {
		return Status{}, s.readError(ctx, OpStatus, err)
	}

	status.Schematic, status.Extensions, err = s.extensions(ctx)
	if err != nil && !apid.NotProvided(err) {
		return Status{}, s.readError(ctx, OpStatus, err)
	}
	security, err := safe.StateGetByID[*runtime.SecurityState](ctx, s.cosi, runtime.SecurityStateID)
	if err == nil {
		status.SecureBoot = security.TypedSpec().SecureBoot
	} else if !apid.NotProvided(err) {
		return Status{}, s.readError(ctx, OpStatus, err)
	}
	status.ControlPlaneImages, err = s.controlPlaneImages(ctx)
	if err != nil && !apid.NotProvided(err) {
		return Status{}, s.readError(ctx, OpStatus, err)
	}
	return status, nil
}

// talosVersion returns the version that runs. Talos 1.9 has no resource for it.
func (s *session) talosVersion(ctx context.Context) (string, error) {
	version, err := safe.StateGetByID[*runtime.Version](ctx, s.cosi, "version")
	if err == nil {
		return apid.Clean(version.TypedSpec().Version), nil
	}
	if !apid.NotProvided(err) {
		return "", err
	}
	response, err := s.machine.Version(ctx, &emptypb.Empty{})
	if len(response.GetMessages()) == 0 {
		return "", err
	}
	return apid.Clean(response.GetMessages()[0].GetVersion().GetTag()), nil
}

// extensions returns the id of the schematic and the names of the system extensions. The image factory records the id as the version of
// an extension.
func (s *session) extensions(ctx context.Context) (schematic string, names []string, err error) {
	extensions, err := safe.StateListAll[*runtime.ExtensionStatus](ctx, s.cosi)
	if err != nil {
		return "", nil, err
	}
	for extension := range extensions.All() {
		switch metadata := extension.TypedSpec().Metadata; {
		case metadata.Name == "schematic":
			schematic = apid.Clean(metadata.Version)
		case metadata.Name == "modules.dep":
			// Talos adds this index if other extensions have kernel modules.
		case len(names) < maxExtensions:
			names = append(names, apid.Clean(metadata.Name))
		}
	}
	return schematic, names, nil
}
