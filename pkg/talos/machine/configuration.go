package machine

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	configpb "github.com/siderolabs/talos/pkg/machinery/api/resource/config"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/multidoc"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// SharedAnchorsComment is the first line of a configuration if, in the node's own text, a document uses a YAML anchor of another one.
// Talos 1.15 cannot boot with that text.
const SharedAnchorsComment = "# On the machine, documents share a YAML anchor.\n"

func (s *session) Configuration(ctx context.Context) ([]byte, error) {
	return s.configuration(ctx, OpConfiguration, config.ActiveID)
}

func (s *session) NextConfiguration(ctx context.Context) ([]byte, error) {
	return s.configuration(ctx, OpNextConfiguration, config.PersistentID)
}

func (s *session) configuration(ctx context.Context, op Op, id resource.ID) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	text, err := s.configurationText(ctx, id)
	if id == config.PersistentID && state.IsNotFoundError(err) {
		return nil, nil
	}
	if err != nil {
		return nil, s.secretReadError(ctx, op, err)
	}

	refuse := func(why string) ([]byte, error) {
		return nil, s.failure(op, nodeerror.NodeError, why)
	}
	// Check the limits for YAML before parsing, because a compromised node could send a text that takes minutes to load.
	if err := plainyaml.CheckDocuments(text); err != nil {
		return refuse("the configuration " + err.Error())
	}
	active, unknown, _, err := multidoc.Load(text)
	if err != nil {
		return refuse("the configuration is not readable")
	}

	data, err := active.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		return refuse("the configuration cannot be written as YAML")
	}
	if !bytes.Equal(plainyaml.WithoutSharedAnchors(text), text) {
		data = append([]byte(SharedAnchorsComment), data...)
	}
	return multidoc.Join(data, unknown), nil
}

// configurationText returns a configuration as the node sends it.
func (s *session) configurationText(ctx context.Context, id resource.ID) ([]byte, error) {
	md := resource.NewMetadata(config.NamespaceName, config.MachineConfigType, id, resource.VersionUndefined)
	got, err := s.cosi.Get(ctx, md, state.WithGetUnmarshalOptions(state.WithSkipProtobufUnmarshal()))
	if err != nil {
		return nil, err
	}
	raw, err := protobuf.FromResource(got)
	if err != nil {
		return nil, err
	}
	wire, err := raw.Marshal()
	if err != nil {
		return nil, err
	}
	var spec configpb.MachineConfigSpec
	if err := proto.Unmarshal(wire.GetSpec().GetProtoSpec(), &spec); err != nil {
		return nil, err
	}
	return spec.GetYamlMarshalled(), nil
}

func (s *session) Apply(ctx context.Context, config []byte, mode Mode, dryRun bool) (maintenance.ApplyResult, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	op := OpApply
	if dryRun {
		op = OpTry
	}
	apiMode, ok := mode.api()
	if !ok {
		return maintenance.ApplyResult{}, s.failure(op, nodeerror.Rejected, "no such mode")
	}

	resp, err := client.FilterMessages(s.machine.ApplyConfiguration(ctx, &machineapi.ApplyConfigurationRequest{
		Data: config, Mode: apiMode, DryRun: dryRun,
	}))
	if err != nil {
		return maintenance.ApplyResult{}, s.applyError(ctx, op, config, err)
	}
	// Omit ModeDetails, because in a dry run it contains a diff of the configurations.
	var result maintenance.ApplyResult
	for _, message := range resp.GetMessages() {
		result.Mode = message.GetMode().String()
		result.Warnings = append(result.Warnings, message.GetWarnings()...)
	}

	result.Warnings = result.Warnings[:min(len(result.Warnings), apid.MaxRemarks)]
	for i, warning := range result.Warnings {
		result.Warnings[i] = beforeDiff(warning)
	}
	result.Warnings = apid.ScrubAll(result.Warnings, config)
	return result, nil
}

func (s *session) ApplyOnTrial(ctx context.Context, config []byte, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := client.FilterMessages(s.machine.ApplyConfiguration(ctx, &machineapi.ApplyConfigurationRequest{
		Data: config, Mode: machineapi.ApplyConfigurationRequest_TRY, TryModeTimeout: durationpb.New(timeout),
	}))
	if err != nil {
		return s.applyError(ctx, OpApply, config, err)
	}
	return nil
}

// applyError classifies a failed apply. It does not keep the cause, because a node's message may contain the configuration.
func (s *session) applyError(ctx context.Context, op Op, config []byte, err error) error {
	code := client.StatusCode(err)
	failure := s.codeError(ctx, op, errorRules{changes: op == OpApply}, err)
	// Talos up to 1.12 uses this code if it cannot parse the configuration. Outside a dry run, the code can have other causes too.
	if code == codes.Unknown && op == OpTry {
		failure.Class = nodeerror.Rejected
	}
	explainedByNode := []nodeerror.Class{nodeerror.Rejected, nodeerror.Busy, nodeerror.NodeError}
	if !slices.Contains(explainedByNode, failure.Class) {
		return failure
	}
	// Add the node's message without secrets. It may quote the running configuration too, so leave it out if that cannot be read.
	running, runningErr := s.Configuration(ctx)
	if runningErr != nil {
		return failure
	}
	if status := client.Status(err); status != nil {
		if text := apid.Scrub(beforeDiff(status.Message()), config, running); text != "" {
			failure.Detail += ": " + text
		}
	}
	return failure
}

// api returns the mode of the machine API. ModeReboot has none, because it exists only in responses.
func (m Mode) api() (machineapi.ApplyConfigurationRequest_Mode, bool) {
	switch m {
	case ModeAuto:
		return machineapi.ApplyConfigurationRequest_AUTO, true
	case ModeNoReboot:
		return machineapi.ApplyConfigurationRequest_NO_REBOOT, true
	case ModeStaged:
		return machineapi.ApplyConfigurationRequest_STAGED, true
	}
	return 0, false
}
