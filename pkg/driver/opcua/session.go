package opcua

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

const (
	// sessionTimeout is how long a server keeps the session of a probe that was killed. With the default of some hours, the server could
	// run out of sessions.
	sessionTimeout = 30 * time.Second
	// maxNamespaces and maxNamespaceURI limit the stored namespaces. Namespaces without a stored URI are addressed by their index.
	maxNamespaces   = 1000
	maxNamespaceURI = address.MaxURI
	// nonceSize is the size of the nonce in CreateSession.
	nonceSize = 32
)

// session is a login at an OPC UA server, together with the secure channel (one TCP connection) that carries its requests.
//
// opener.open creates a session, and end closes it. If the TCP connection breaks, the server keeps the login for sessionTimeout. The next
// open can then resume it: it builds a new session value with a new channel, and activates the old login there.
type session struct {
	*channel
	// table has the server's namespaces.
	table atomic.Pointer[namespaceTable]
	// serials are the nodes with serial numbers, or nil if they are not known.
	serials atomic.Pointer[[]attribute]
	// secrets is the digest of the credentials with which the session was opened. A different digest later shows that they have changed.
	secrets [sha256.Size]byte

	// offer is the server's description of the endpoint that we use. It lists the accepted ways to log in.
	offer *ua.EndpointDescription
	// certificate is the server's certificate. It can be empty with policy None.
	certificate []byte
	// nonce is the server's latest random challenge. The next activation must include it, also when it resumes the session.
	nonce []byte
	// reads is how many attributes one Read request may have.
	reads readBatch
	// locations caches which node has the value of an address that names an element, a member or a bit.
	locations *locations
	// latency estimates the round-trip time of the link. It is the duration of the session's first read.
	latency time.Duration
	// handshake is how long the server has computed to open the channel and the session. A small PLC can need seconds.
	handshake time.Duration
	// resumed is set on a lost session when open tries to resume it. There is only one try, because some servers close the connection
	// instead of refusing, and would do so each time.
	resumed bool
}

// end closes the session and its channel. It asks the server to close the session, but waits no longer than wait. Otherwise the session
// would stay on the server until its timeout, and servers have few.
func (s *session) end(wait time.Duration) {
	if s.authentication != nil && s.failure() == nil {
		_, _ = s.exchange(context.Background(), "MSG", &ua.CloseSessionRequest{DeleteSubscriptions: true}, s.authentication, wait)
	}
	s.channel.close()
}

// errNoReadResults means that a complete reply does not have one value for each attribute.
var errNoReadResults = fmt.Errorf("%w: no valid read results", errMalformed)

// read reads attributes and returns their values in the same order.
func (s *session) read(ctx context.Context, attributes []attribute, timeout time.Duration) ([]sample, error) {
	d, err := s.request(ctx, readRequest{attributes: attributes}, timeout)
	if err != nil {
		return nil, err
	}
	if n := d.count(1); n != len(attributes) {
		return nil, fmt.Errorf("%w: %d values for %d attributes", errNoReadResults, n, len(attributes))
	}
	samples := make([]sample, len(attributes))
	for i, requested := range attributes {
		if i == len(attributes)-1 && requested == namespaceArray() {
			// The decoder keeps a limited number of elements. Long arrays among the values must not cut off the namespace array.
			d.elements = 0
		}
		samples[i] = d.dataValue(0)
	}
	if d.err != nil {
		return nil, s.malformed("values")
	}
	return samples, nil
}

// limit reads an operation limit of the server. It returns 0 if the server reports none.
func (s *session) limit(ctx context.Context, node uint32, timeout time.Duration) (uint32, error) {
	samples, err := s.read(ctx, []attribute{{node: numeric(node), id: ua.AttributeIDValue}}, timeout)
	if err != nil {
		return 0, err
	}
	value, _ := valueOf(samples[0].variant, driver.Uint32)
	limit, _ := value.(uint32)
	return limit, nil
}

// malformed closes the channel because of an invalid reply.
func (s *session) malformed(format string, args ...any) error {
	err := fmt.Errorf("%w: "+format, append([]any{errMalformed}, args...)...)
	s.fail(err)
	return err
}

// maxNameplate is the maximum length of one field of an identity, which becomes part of a status.
const maxNameplate = 64

// printable returns a device's text without control characters.
func printable(text string) string {
	return clip(text, maxNameplate)
}

// clip returns at most n characters of a string without control characters, because it is shown on terminals.
func clip(text string, n int) string { return driver.Printable([]byte(text), n) }
