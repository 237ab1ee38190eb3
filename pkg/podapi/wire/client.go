// Package wire connects the controllers with probes and runtimes (requirements P-11, P-12): JSON over HTTP/1.1 with mutual TLS. Each
// response has a maximum size, and each stream must send something regularly. The messages are in the packages probeapi and runtimeapi.
package wire

import (
	"bytes"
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

	"k8s.io/utils/clock"
)

const (
	// connectTimeout limits dial and handshake together, and then the wait for the header of the response.
	connectTimeout = 5 * time.Second
	// idleTimeout is how long an unused connection is kept.
	idleTimeout = 10 * time.Second
)

// Dial opens a TCP connection.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// Client sends requests to one probe or runtime.
type Client struct {
	// Peer names it in errors, such as "the probe".
	Peer string
	// URL is https://host:port.
	URL  string
	HTTP *http.Client
	// Clock measures the idle time of streams.
	Clock clock.Clock
}

// Request is a request with a single response.
type Request struct {
	// Method is GET if it is empty.
	Method  string
	Path    string
	Body    any
	Timeout time.Duration
	// Limit is the maximum size of the response in bytes.
	Limit int
}

// Call sends a request and returns its response. It ignores unknown fields, because the peer may be newer.
func Call[T any](ctx context.Context, c Client, r Request) (*T, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	body, err := c.send(ctx, r.Method, r.Path, r.Body)
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	var response T
	if err := ReadResponse(body, r.Limit, &response); err != nil {
		return nil, fmt.Errorf("%s's response: %w", c.Peer, err)
	}
	return &response, nil
}

func (c Client) send(ctx context.Context, method, path string, content any) (io.ReadCloser, error) {
	var encoded io.Reader
	if content != nil {
		text, err := json.Marshal(content)
		if err != nil {
			return nil, err
		}
		encoded = bytes.NewReader(text)
	}
	request, err := http.NewRequestWithContext(ctx, method, c.URL+path, encoded)
	if err != nil {
		return nil, err
	}
	if content != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	return c.Do(request)
}

// Do sends a request and returns the body of the response. A response that is not 200 becomes an *Error or a *StatusError.
func (c Client) Do(request *http.Request) (io.ReadCloser, error) {
	const (
		maxError = 4 << 10
		maxShown = 256
	)
	response, err := c.HTTP.Do(request) //nolint:gosec // The host is that of c.URL, and the client follows no redirect.
	if err != nil {
		return nil, err
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	defer func() { _ = response.Body.Close() }()
	text, _ := io.ReadAll(io.LimitReader(response.Body, maxError))
	refusal := &Error{}
	decoded := json.Unmarshal(text, refusal) == nil && refusal.Error() != ""
	if decoded && refusal.Code == response.StatusCode {
		return nil, refusal
	}
	return nil, &StatusError{Peer: c.Peer, Code: response.StatusCode, Body: string(text[:min(len(text), maxShown)])}
}

// HTTPOptions are the optional settings of HTTPClient.
type HTTPOptions struct {
	// KeepAlive keeps two connections to each peer between requests, because a runtime reads conditions and other tags concurrently.
	KeepAlive bool
	// Timeout is how long a peer may take to respond. The default is 5 s.
	Timeout time.Duration
}

// HTTPClient returns a client that connects only to peers of the namespace. It reads the credentials again for every connection.
func HTTPClient(namespace string, credentials Credentials, dial Dial, options HTTPOptions) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := connect(ctx, network, address, namespace, credentials, dial)
				if err != nil {
					return nil, &ConnectError{err}
				}
				return conn, nil
			},
			ResponseHeaderTimeout:  cmp.Or(options.Timeout, connectTimeout),
			ExpectContinueTimeout:  cmp.Or(options.Timeout, connectTimeout),
			MaxResponseHeaderBytes: 16 << 10,
			DisableKeepAlives:      !options.KeepAlive,
			MaxIdleConnsPerHost:    2,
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
