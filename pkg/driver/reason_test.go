package driver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: P-13
func TestLinkReason(t *testing.T) {
	op := func(err error) error {
		return &net.OpError{Op: "dial", Net: "tcp", Err: &os.SyscallError{Syscall: "connect", Err: err}}
	}
	for _, c := range []struct {
		name string
		err  error
		want Reason
	}{
		{"connection refused", op(syscall.ECONNREFUSED), ReasonRefused},
		{"dial timeout of the kernel", op(syscall.ETIMEDOUT), ReasonTimeout},
		{"a read past its deadline", &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, ReasonTimeout},
		{"a context past its deadline", fmt.Errorf("x: %w", context.DeadlineExceeded), ReasonTimeout},
		{"no route", op(syscall.EHOSTUNREACH), ReasonHostUnreachable},
		{"network down", op(syscall.ENETUNREACH), ReasonHostUnreachable},
		{"reset", op(syscall.ECONNRESET), ReasonConnectionLost},
		{"broken pipe", op(syscall.EPIPE), ReasonConnectionLost},
		{"closed by the peer", io.EOF, ReasonConnectionLost},
		{"closed within a frame", io.ErrUnexpectedEOF, ReasonConnectionLost},
		{"unknown host", &net.DNSError{Err: "no such host", IsNotFound: true}, ReasonNameResolutionFailed},
		{"a resolver that is silent", &net.DNSError{Err: "i/o timeout", IsTimeout: true}, ReasonNameResolutionFailed},
		{"text that only looks like a refusal", errors.New("connection refused"), ReasonProtocolError},
	} {
		t.Run(c.name, func(t *testing.T) {
			assert.Equal(t, c.want, LinkReason(c.err), c.err)
		})
	}
}

func TestReasonOfWrappedError(t *testing.T) {
	assert.Equal(t, ReasonTimeout, ReasonOf(fmt.Errorf("module m: %w", &Error{Reason: ReasonTimeout, Err: io.EOF})))
	assert.Equal(t, ReasonProtocolError, ReasonOf(io.EOF))
}

// Req: P-13. The text ends up in a status.
func TestLostConnectionHasOneText(t *testing.T) {
	for _, cause := range []error{
		io.EOF, io.ErrUnexpectedEOF, syscall.EPIPE, fmt.Errorf("registering a session: %w", io.EOF),
		&net.OpError{Op: "read", Net: "tcp", Source: &net.TCPAddr{Port: 40953}, Err: os.NewSyscallError("read", syscall.ECONNRESET)},
	} {
		err := LinkError(cause, "unit %d at %s", 3, "192.0.2.1:502")
		assert.Equal(t, "ConnectionLost: unit 3 at 192.0.2.1:502: the device closed the connection", err.Error())
		assert.False(t, err.Responded, cause)
		assert.ErrorIs(t, err, cause)
	}
	refused := LinkError(&net.OpError{
		Op: "dial", Source: &net.TCPAddr{Port: 40953}, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED),
	}, "connecting to x")
	assert.Equal(t, "Refused: connecting to x: connect: connection refused", refused.Error())
}
