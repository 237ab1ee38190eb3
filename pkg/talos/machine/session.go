package machine

import (
	"context"
	"errors"
	"time"

	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc/codes"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// callTimeout limits each operation. It is long enough for a node that checks a configuration against its disks, or waits for
// its time server before a bootstrap.
const callTimeout = 30 * time.Second

// session is the Client of one connection.
type session struct {
	address string
	channel *apid.Channel
	machine machineapi.MachineServiceClient
	cosi    state.State
}

func newSession(address string, channel *apid.Channel) *session {
	return &session{
		address: address,
		channel: channel,
		machine: machineapi.NewMachineServiceClient(channel),
		cosi:    channel.COSI(),
	}
}

func (s *session) Close() error { return s.channel.Close() }

func (s *session) Identity(ctx context.Context) (maintenance.Hardware, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	hw, err := maintenance.ReadHardware(ctx, s.cosi)
	switch {
	case err == nil:
		return hw, nil
	case errors.Is(err, maintenance.ErrNoSystemInformation):
		return hw, &nodeerror.Error{
			Class: nodeerror.IdentityAbsent, Address: s.address, Op: string(OpIdentity), Detail: err.Error(), Cause: err,
		}
	default:
		return hw, s.readError(ctx, OpIdentity, err)
	}
}

// failure returns an error without a cause.
func (s *session) failure(op Op, class nodeerror.Class, detail string) error {
	return &nodeerror.Error{Class: class, Address: s.address, Op: string(op), Detail: detail}
}

// codeError returns the error of a failed call. It keeps only the code, because the node's message may contain secrets.
func (s *session) codeError(ctx context.Context, op Op, rules errorRules, err error) *nodeerror.Error {
	return &nodeerror.Error{
		Class:   s.class(ctx, err, rules),
		Address: s.address,
		Op:      string(op),
		Detail:  client.StatusCode(err).String(),
		Cause:   nodeerror.CauseOf(ctx, nil),
	}
}

// readError returns the error of an operation that only reads.
func (s *session) readError(ctx context.Context, op Op, err error) *nodeerror.Error {
	failure := s.codeError(ctx, op, errorRules{}, err)
	failure.Detail = apid.Clean(err.Error())
	failure.Cause = nodeerror.CauseOf(ctx, err)
	if broken := s.channel.ReadError(); broken != nil && failure.Class != nodeerror.NodeError {
		failure.Detail = apid.Clean(broken.Error())
	}
	return failure
}

// errorRules defines the meaning of some errors for an operation. Its zero value is for operations that only read.
type errorRules struct {
	// changes is true if the operation changes the node. Without a response, the outcome is then unknown.
	changes bool
	// alreadyExists is the class for the code AlreadyExists, if set.
	alreadyExists nodeerror.Class
}

// isConnected reports whether the connection still works, and the caller still waits.
func (s *session) isConnected(ctx context.Context) bool {
	return s.channel.ReadError() == nil && ctx.Err() == nil
}

// class returns the class of a failed call.
func (s *session) class(ctx context.Context, err error, rules errorRules) nodeerror.Class {
	code := client.StatusCode(err)
	switch code {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		switch {
		case rules.changes:
			return nodeerror.OutcomeUnknown
		case code == codes.Unavailable && s.isConnected(ctx):
			// The connection works, but the node cannot reach the service behind its API.
			return nodeerror.NodeError
		default:
			return nodeerror.Unreachable
		}
	case codes.Unauthenticated, codes.PermissionDenied:
		return nodeerror.Denied
	case codes.InvalidArgument, codes.Unimplemented, codes.OutOfRange:
		return nodeerror.Rejected
	case codes.FailedPrecondition, codes.Aborted, codes.ResourceExhausted:
		return nodeerror.Busy
	case codes.AlreadyExists:
		if rules.alreadyExists != "" {
			return rules.alreadyExists
		}
	}
	return nodeerror.NodeError
}
