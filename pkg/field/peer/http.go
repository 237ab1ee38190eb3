// Package peer connects the controllers with probes and runtimes (P-11, P-12): JSON over HTTP/1.1 with mutual TLS. Each response has a
// maximum size, and each stream must send something regularly.
package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

const (
	// connectTimeout limits dial and handshake together, and then the wait for the header of the response.
	connectTimeout = 5 * time.Second
	// idleTimeout is how long an unused connection is kept.
	idleTimeout = 10 * time.Second
)

// Dial opens a TCP connection.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// ConnectError means that no connection was made and nothing was sent.
type ConnectError struct{ Err error }

// Error returns the cause.
func (e *ConnectError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *ConnectError) Unwrap() error { return e.Err }

// StatusError is a response that is neither 200 nor a valid error of the protocol.
type StatusError struct {
	// Peer names the sender, such as "the probe".
	Peer string
	Code int
	Body string
}

// Error returns the status and the body.
func (e *StatusError) Error() string { return fmt.Sprintf("%s answers %d: %s", e.Peer, e.Code, e.Body) }

// ResponseError returns the error in a response that is not 200: an E if complete accepts the decoded body, otherwise a StatusError.
func ResponseError[E any, T interface {
	*E
	error
}](peer string, response *http.Response, complete func(T) bool) error {
	const (
		limit = 4 << 10
		shown = 256
	)
	text, _ := io.ReadAll(io.LimitReader(response.Body, limit))
	failure := T(new(E))
	if json.Unmarshal(text, failure) == nil && complete(failure) {
		return failure
	}
	return &StatusError{Peer: peer, Code: response.StatusCode, Body: string(text[:min(len(text), shown)])}
}

// HTTPClient returns a client that connects only to peers of the namespace. It reads the credentials again for every connection. With keep,
// it keeps one connection to each peer between requests. patience is how long a peer may take to respond; the default is 5 s.
func HTTPClient(namespace string, credentials Credentials, dial Dial, keep bool, patience time.Duration) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := connect(ctx, network, address, namespace, credentials, dial)
				if err != nil {
					return nil, &ConnectError{err}
				}
				return conn, nil
			},
			ResponseHeaderTimeout:  cmp.Or(patience, connectTimeout),
			ExpectContinueTimeout:  cmp.Or(patience, connectTimeout),
			MaxResponseHeaderBytes: 16 << 10,
			DisableKeepAlives:      !keep,
			MaxIdleConnsPerHost:    1,
			IdleConnTimeout:        idleTimeout,
			DisableCompression:     true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

func connect(ctx context.Context, network, address, namespace string, credentials Credentials, dial Dial) (net.Conn, error) {
	config, err := ClientConfig(namespace, credentials)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	raw, err := dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	return conn, nil
}
