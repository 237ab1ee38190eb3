package machine

import (
	"context"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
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
			status.Unmet = append(status.Unmet, apid.Clean(unmet.Name+": "+unmet.Reason))
			status.WaitsForTime = status.WaitsForTime || unmet.Name == "time"
		}
	} else if !apid.NotProvided(err) {
		return Status{}, s.readError(ctx, OpStatus, err)
	}

	if err := s.addInstallation(ctx, &status); err != nil && !apid.NotProvided(err) {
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

	build, err := maintenance.ReadBuild(ctx, s.cosi)
	if err != nil {
		return Status{}, s.readError(ctx, OpStatus, err)
	}
	status.Schematic = build.Schematic
	status.ImageFactory = build.ImageFactory
	status.Extensions = build.Extensions
	status.SecureBoot = build.SecureBoot != nil && *build.SecureBoot
	status.ControlPlaneImages, err = s.controlPlaneImages(ctx)
	if err != nil && !apid.NotProvided(err) {
		return Status{}, s.readError(ctx, OpStatus, err)
	}
	s.readVolumes(ctx, &status)
	return status, nil
}

// addInstallation corrects the stage of a node that follows an UnattendedInstallConfig. It installs in the stage booting, and stays there
// if that fails. Talos's own error is left out, because it can quote the configuration.
func (s *session) addInstallation(ctx context.Context, status *Status) error {
	if status.Stage != StageBooting {
		return nil
	}
	install, err := safe.StateGetByID[*runtime.UnattendedInstallStatus](ctx, s.cosi, runtime.UnattendedInstallStatusID)
	if err != nil || install.TypedSpec().Phase == runtime.UnattendedInstallPhaseInstalled {
		return err
	}
	status.Stage = StageInstalling
	switch install.TypedSpec().Phase { //nolint:exhaustive // The other phases need no explanation.
	case runtime.UnattendedInstallPhasePending:
		status.InstallProblem = "no disk matches spec.install"
	case runtime.UnattendedInstallPhaseFailed:
		status.InstallProblem = "the installer has failed"
	}
	return nil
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
