package talosnode

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Short names for the modes of ApplyConfiguration.
const (
	modeAuto     = machineapi.ApplyConfigurationRequest_AUTO
	modeNoReboot = machineapi.ApplyConfigurationRequest_NO_REBOOT
	modeReboot   = machineapi.ApplyConfigurationRequest_REBOOT
	modeStaged   = machineapi.ApplyConfigurationRequest_STAGED
	modeTry      = machineapi.ApplyConfigurationRequest_TRY
)

// Configuration returns the running configuration, or nil if there is none. It contains secrets, so that tests can
// check that they do not appear elsewhere.
func (n *Node) Configuration() []byte {
	n.mu.Lock()
	defer n.mu.Unlock()

	return append([]byte(nil), n.active.data...)
}

// PersistentConfiguration returns the configuration for the next boot. It includes a staged configuration, but not a
// tried one.
func (n *Node) PersistentConfiguration() []byte {
	n.mu.Lock()
	defer n.mu.Unlock()

	return append([]byte(nil), n.persistent.data...)
}

// PatchConfiguration applies a strategic merge patch to the running configuration, like a user with talosctl. The
// change is not recorded in Configurations.
func (n *Node) PatchConfiguration(patch []byte) error {
	loaded, err := configpatcher.LoadPatch(patch)
	if err != nil {
		return err
	}

	return n.changeConfiguration(func(running config.Provider) (config.Provider, error) {
		out, err := configpatcher.Apply(configpatcher.WithConfig(running), []configpatcher.Patch{loaded})
		if err != nil {
			return nil, err
		}

		return out.Config()
	})
}

func (n *Node) editConfiguration(edit func(*v1alpha1.Config)) error {
	return n.changeConfiguration(func(running config.Provider) (config.Provider, error) {
		return running.PatchV1Alpha1(func(c *v1alpha1.Config) error {
			edit(c)

			return nil
		})
	})
}

func (n *Node) changeConfiguration(change func(running config.Provider) (config.Provider, error)) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.stage != StageRunning {
		return fmt.Errorf("node %s is %s, there is no configuration to change", n.options.Name, n.stage)
	}

	changed, err := change(n.active.Provider)
	if err != nil {
		return err
	}

	data, err := changed.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		return err
	}

	_, err = validate(n.ctx, changed, *n.states.inner.Load(), n.running, metal{installed: true})
	if err := errors.Join(n.running.checkKnown(data), err); err != nil {
		return err
	}

	n.active = configuration{Provider: changed, data: data}
	n.persistent = n.active
	n.system.saved = true
	n.cancelRevertLocked()

	n.logf("configuration patched from outside")

	return n.updateStateLocked()
}

func (n *Node) apply(
	ctx context.Context, req *machineapi.ApplyConfigurationRequest, authenticated bool,
) (*machineapi.ApplyConfigurationResponse, error) {
	entry := Received{
		At:            time.Now(),
		Bytes:         len(req.GetData()),
		Mode:          req.GetMode().String(),
		DryRun:        req.GetDryRun(),
		Authenticated: authenticated,
	}

	response, err := n.tryApply(ctx, req, authenticated, &entry)

	entry.Code = status.Code(err).String()
	entry.Accepted = err == nil && !req.GetDryRun()

	if response != nil {
		entry.Answer = response.GetMode().String()
	}

	n.record.addReceived(entry)

	n.logf("configuration received: %d bytes, role %q, mode %s, dry run %v: %s %s",
		entry.Bytes, entry.Role, entry.Mode, entry.DryRun, entry.Code, entry.Answer)

	if err != nil {
		return nil, err
	}

	return &machineapi.ApplyConfigurationResponse{Messages: []*machineapi.ApplyConfiguration{response}}, nil
}

func (n *Node) tryApply(
	ctx context.Context, req *machineapi.ApplyConfigurationRequest, authenticated bool, entry *Received,
) (*machineapi.ApplyConfiguration, error) {
	mode := req.GetMode()
	talos := n.release()

	if !authenticated && !talos.since(13) && (mode == modeStaged || mode == modeNoReboot) {
		return nil, status.Errorf(codes.Unimplemented, "apply configuration mode %s is not supported in maintenance mode", mode)
	}

	if authenticated && talos.since(14) && mode == modeReboot {
		return nil, status.Errorf(codes.Unimplemented, "apply configuration mode %s is not supported", mode)
	}

	parseErrorCode := codes.InvalidArgument
	if !authenticated && !talos.since(13) {
		parseErrorCode = codes.Unknown
	}

	switch n.Fault() {
	case FaultRefuse:
		return nil, status.Errorf(parseErrorCode,
			"failed to parse config: 1 error occurred:\n\t* unknown keys found during decoding:\n%s", req.GetData())
	case FaultBusy:
		return nil, status.Error(codes.FailedPrecondition, "another apply configuration request is in progress")
	}

	// Until 1.13, even a dry run or a refused configuration ends the trial of another one, which then stays until the next boot.
	if mode != modeTry && !talos.since(14) {
		n.mu.Lock()
		n.cancelRevertLocked()
		n.mu.Unlock()
	}

	// Messages of a real node also quote the configuration. The client must remove the quotes.
	provider, err := configloader.NewFromBytes(req.GetData())
	if err == nil {
		err = talos.checkKnown(req.GetData())
	}

	if err != nil {
		return nil, status.Errorf(parseErrorCode, "failed to parse config: %s", err)
	}

	raw := provider.RawV1Alpha1()
	if raw == nil && authenticated {
		return nil, status.Error(codes.InvalidArgument,
			"the applied machine configuration doesn't contain v1alpha1 config, did you mean to patch the machine config instead?")
	}

	if raw != nil && raw.MachineConfig != nil {
		entry.Role = provider.Machine().Type().String()
	}

	// The maintenance service of older versions does not look for an installation.
	installed := n.SystemDisk() != "" && (authenticated || talos.since(13))

	warnings, err := validate(ctx, provider, *n.states.inner.Load(), talos, metal{installed: installed})
	if err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "configuration validation failed: %s", err)
	}

	cfg := configuration{Provider: provider, data: append([]byte(nil), req.GetData()...)}

	if authenticated {
		return n.applyRunning(req, cfg, warnings)
	}

	return n.applyMaintenance(req, cfg, warnings)
}

func (n *Node) applyMaintenance(
	req *machineapi.ApplyConfigurationRequest, cfg configuration, warnings []string,
) (*machineapi.ApplyConfiguration, error) {
	mode := req.GetMode()
	response := &machineapi.ApplyConfiguration{Warnings: warnings, Mode: mode}

	switch {
	case !n.release().since(13):
		response.Mode = modeReboot // Talos omits the mode, so clients read the zero value
	case mode == modeAuto || mode == modeReboot:
		response.Mode = modeNoReboot
	}

	if req.GetDryRun() {
		response.ModeDetails = "Dry run summary:\nNode has no configuration yet."
		if n.release().since(13) {
			response.Warnings = nil
			response.ModeDetails = "Dry run summary:\nConfig diff:\n\n" + string(req.GetData())
		}

		return response, nil
	}

	if cfg.RawV1Alpha1() == nil || mode == modeStaged {
		return response, nil // the node stays in maintenance mode
	}

	n.mu.Lock()
	defer n.mu.Unlock()

	if n.stage != StageMaintenance {
		return nil, status.Error(codes.FailedPrecondition, "config was already applied and the node is rebooting")
	}

	n.persistent = cfg
	n.system.saved = true
	n.beginInstallationLocked()

	return response, nil
}

// applyRunning changes the configuration of a configured node like Talos 1.9 to 1.13. Since 1.14, Talos never reboots
// for a new configuration.
func (n *Node) applyRunning(
	req *machineapi.ApplyConfigurationRequest, cfg configuration, warnings []string,
) (*machineapi.ApplyConfiguration, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.stage != StageRunning && !n.system.unattended {
		return nil, status.Error(codes.FailedPrecondition, "config was already applied and the node is rebooting")
	}

	const (
		without = "Applied configuration without a reboot"
		with    = "Applied configuration with a reboot"
	)

	mode := req.GetMode()
	response := &machineapi.ApplyConfiguration{Warnings: warnings, Mode: mode}

	rebootReason, err := needsReboot(n.active, cfg)
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}

	var reason string

	switch mode {
	case modeTry, modeNoReboot:
		if rebootReason != "" && !n.running.since(14) {
			return nil, status.Error(codes.InvalidArgument, rebootReason)
		}

		response.ModeDetails = without
	case modeStaged:
		response.ModeDetails = "Staged configuration to be applied after the next reboot"
	case modeReboot:
		response.ModeDetails = with
	case modeAuto:
		response.Mode = modeNoReboot
		response.ModeDetails = without

		if rebootReason != "" && !n.running.since(14) {
			response.Mode = modeReboot
			response.ModeDetails = with
			reason = ": " + rebootReason
		}
	default:
		return nil, status.Errorf(codes.Unknown, "incorrect mode '%s' specified for the apply config call", mode)
	}

	if req.GetDryRun() {
		diff, err := difference(n.active.Provider, cfg.Provider)
		if err != nil {
			return nil, status.Error(codes.Internal, err.Error())
		}

		if diff == "" {
			diff = "No changes."
		}

		return &machineapi.ApplyConfiguration{
			Mode:        response.Mode,
			ModeDetails: "Dry run summary:\n" + response.ModeDetails + " (skipped in dry-run).\nConfig diff:\n\n" + diff,
		}, nil
	}

	response.ModeDetails += reason

	// From Talos 1.14.3 on, a second trial returns to the configuration before the first one.
	if n.revert == nil || !n.running.sincePatch(14, 3) {
		n.system.beforeTrial = n.active
	}

	n.cancelRevertLocked()
	n.system.saved = n.system.saved || response.Mode != modeTry

	switch response.Mode {
	case modeTry:
		timeout := time.Minute
		if req.GetTryModeTimeout() != nil {
			timeout = req.GetTryModeTimeout().AsDuration()
		}

		n.revertLaterLocked(timeout)
		n.active = cfg
	case modeNoReboot:
		n.active = cfg
		n.persistent = cfg
	case modeStaged:
		n.persistent = cfg
	case modeReboot:
		n.persistent = cfg
		n.rebootLocked(Shutdown{})
	}

	if err := n.updateStateLocked(); err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}

	return response, nil
}

// revertLaterLocked restores the configuration from before the trial after a delay.
func (n *Node) revertLaterLocked(after time.Duration) {
	before := n.system.beforeTrial
	epoch := n.epoch

	var timer *time.Timer

	timer = time.AfterFunc(after, func() {
		n.mu.Lock()
		defer n.mu.Unlock()

		if n.revert != timer || n.epoch != epoch || n.ctx.Err() != nil {
			return
		}

		n.active = before
		n.revert = nil

		n.logf("rolling back the configuration")
		n.refreshLocked()
	})

	n.revert = timer
}

// ExpireTrial lets the timeout of a configuration in mode TRY pass at once. It reports whether the node has one.
func (n *Node) ExpireTrial() bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.revert != nil && n.revert.Reset(0)
}

func (n *Node) cancelRevertLocked() {
	if n.revert != nil {
		n.revert.Stop()
		n.revert = nil
	}
}

// needsReboot returns the reason why a change needs a reboot, or "" if it can be applied at once. Like on a real node,
// the text quotes the configuration. Only v1alpha1 documents can need a reboot. Their cluster and debug sections and
// the machine fields that are cleared here never do.
func needsReboot(before, after configuration) (string, error) {
	rest := func(cfg configuration) *v1alpha1.Config {
		c := cfg.RawV1Alpha1().DeepCopy()
		c.ConfigDebug = nil
		c.ClusterConfig = nil

		m := c.MachineConfig
		m.MachineCA = nil
		m.MachineAcceptedCAs = nil
		m.MachineCertSANs = nil
		//lint:ignore SA1019 deprecated, and in use
		m.MachineInstall = nil
		//lint:ignore SA1019 deprecated, and in use
		m.MachineTime = nil
		m.MachineNetwork = nil
		m.MachineSysfs = nil
		m.MachineSysctls = nil
		m.MachineKernel = nil
		m.MachineLogging = nil
		m.MachineControlPlane = nil
		m.MachineKubelet = nil
		//lint:ignore SA1019 deprecated, and in use
		m.MachineRegistries = v1alpha1.RegistriesConfig{}
		m.MachinePods = nil
		m.MachineSeccompProfiles = nil
		m.MachineNodeAnnotations = nil
		m.MachineNodeLabels = nil
		m.MachineNodeTaints = nil

		if f := m.MachineFeatures; f != nil {
			f.KubernetesTalosAPIAccessConfig = nil
			f.KubePrismSupport = nil
			f.HostDNSSupport = nil
			f.ImageCacheSupport = nil
			f.FeatureNodeAddressSortAlgorithm = ""
		}

		return c
	}

	// Talos compares values, not strings: an empty list or map differs from none.
	if reflect.DeepEqual(rest(before), rest(after)) {
		return "", nil
	}

	diff, err := difference(container.NewV1Alpha1(rest(before)), container.NewV1Alpha1(rest(after)))
	if err != nil {
		return "", err
	}

	return "this config change can't be applied in immediate mode\ndiff:\n" + diff, nil
}

// difference returns the different lines of two configurations, including secrets: first the removed lines, then the
// added ones. It returns "" if they are equal.
func difference(before, after config.Encoder) (string, error) {
	lines := func(cfg config.Encoder) ([]string, error) {
		data, err := cfg.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))

		return strings.Split(string(data), "\n"), err
	}

	old, err := lines(before)
	if err != nil {
		return "", err
	}

	now, err := lines(after)
	if err != nil {
		return "", err
	}

	if strings.Join(old, "\n") == strings.Join(now, "\n") {
		return "", nil
	}

	var out strings.Builder

	out.WriteString("--- a\n+++ b\n")

	only := func(sign string, these, others []string) {
		count := make(map[string]int)
		for _, line := range others {
			count[line]++
		}

		for _, line := range these {
			if count[line]--; count[line] < 0 {
				fmt.Fprintf(&out, "%s%s\n", sign, line)
			}
		}
	}

	only("-", old, now)
	only("+", now, old)

	return out.String(), nil
}
