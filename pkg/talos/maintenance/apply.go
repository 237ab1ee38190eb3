package maintenance

import (
	"context"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc/codes"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

func (s *session) ApplyConfiguration(ctx context.Context, config []byte, options ApplyOptions) (ApplyResult, error) {
	resp, err := client.FilterMessages(s.machine.ApplyConfiguration(ctx, &machineapi.ApplyConfigurationRequest{
		Data: config,
		// AUTO is the only mode that all versions since Talos 1.9 accept in maintenance mode.
		Mode:   machineapi.ApplyConfigurationRequest_AUTO,
		DryRun: options.DryRun,
	}))
	if err != nil {
		return ApplyResult{}, s.applyError(err, config, options)
	}
	// Omit ModeDetails, because in a dry run it contains a diff of the configuration.
	var result ApplyResult
	for _, message := range resp.GetMessages() {
		result.Mode = message.GetMode().String()
		result.Warnings = append(result.Warnings, message.GetWarnings()...)
	}
	result.Warnings = apid.ScrubAll(result.Warnings, config)
	return result, nil
}

// applyError classifies a failed apply. It does not keep the cause, because a node's message may contain the configuration.
func (s *session) applyError(err error, config []byte, options ApplyOptions) error {
	code := client.StatusCode(err)
	failure := &nodeerror.Error{Class: applyClass(code, options), Address: s.address, Op: "apply configuration", Detail: code.String()}
	if status := client.Status(err); status != nil {
		if text := apid.Scrub(status.Message(), config); text != "" {
			failure.Detail += ": " + text
		}
	}
	if code == codes.Unavailable {
		// Keep only the code. gRPC has created this message itself, but it may contain text of the peer.
		failure.Detail = code.String()
		if s.pin.certificateRequested.Load() {
			failure.Class = nodeerror.NotInMaintenance
		}
	}
	return failure
}

func applyClass(code codes.Code, options ApplyOptions) nodeerror.Class {
	switch code {
	// Talos up to 1.12 uses the code Unknown if it cannot parse the configuration. It has then changed nothing.
	case codes.InvalidArgument, codes.Unimplemented, codes.OutOfRange, codes.Unknown:
		return nodeerror.Rejected
	case codes.PermissionDenied, codes.Unauthenticated:
		// Another client has configured the node in the meantime.
		return nodeerror.NotInMaintenance
	case codes.FailedPrecondition, codes.Aborted, codes.ResourceExhausted:
		return nodeerror.Busy
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		if options.DryRun {
			return nodeerror.Unreachable
		}
		return nodeerror.OutcomeUnknown
	default:
		return nodeerror.NodeError
	}
}
