package machines

import (
	"context"
	"errors"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// Explain returns the text of an error of a session, without secrets. The text of an unknown error may hold secrets, so it is left out.
func Explain(err error, bundle *secrets.Bundle) string {
	if nodeErr, ok := errors.AsType[*nodeerror.Error](err); ok {
		return notice.Redacted(nodeErr.Error(), bundle)
	}
	if other, ok := errors.AsType[*machine.OtherMachineError](err); ok {
		return notice.Redacted(other.Error(), bundle)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "the machine did not respond in time"
	}
	return "the connection to the machine failed"
}
