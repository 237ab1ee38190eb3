package frontend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/transport"
	"k8s.io/client-go/util/connrotation"
)

const (
	// RequestTimeout is the longest time from sending a request until its response begins. A request with a deadline has that instead.
	// The server ends a write after 34 s, and its response has the cause.
	RequestTimeout = 35 * time.Second
	// dialTimeout limits the TCP handshake. client-go has the same limit for the TLS handshake.
	dialTimeout = 10 * time.Second
)

var (
	errNoResponse = fmt.Errorf("no response within %s: %w", RequestTimeout, context.DeadlineExceeded)
	errReplaced   = errors.New("the connection was lost")
)

// Link carries all requests to one cluster. It limits their time, and replaces a dead connection, as linkcheck.go describes.
type Link struct {
	config *transport.Config
	// checkURL is a path that the kube-apiserver answers itself.
	checkURL *url.URL
	// open ends with Close.
	open  context.Context
	close context.CancelFunc
	// pinging has one slot, so that only one ping decides about the connection.
	pinging chan struct{}

	mu sync.Mutex
	// current gets the new requests.
	current *connection
	// delay is the response time of the last ping, and pingedAt its end.
	delay    time.Duration
	pingedAt time.Time
	// silentSince is zero unless pings have been without a response for too long.
	silentSince time.Time
}

// NewLink returns a link to the server of a configuration. It adds no token to requests, so several users can share it.
func NewLink(config *rest.Config) (*Link, error) {
	config = rest.CopyConfig(config)
	if config.Dial == nil {
		config.Dial = dial
	}
	server, _, err := rest.DefaultServerUrlFor(config)
	if err != nil {
		return nil, err
	}
	full, err := config.TransportConfig()
	if err != nil {
		return nil, err
	}
	server.Path += "/"
	l := &Link{
		config: &transport.Config{
			TLS: full.TLS, Proxy: full.Proxy, DialHolder: full.DialHolder, DisableCompression: full.DisableCompression,
		},
		checkURL: server.JoinPath("version"),
		pinging:  make(chan struct{}, 1),
	}
	l.open, l.close = context.WithCancel(context.Background())
	if l.current, err = l.newConnection(); err != nil {
		return nil, err
	}
	return l, nil
}

// dial opens a connection that discards its unsent data when it is closed. Otherwise the kernel would keep trying to deliver a START or a
// write, even after the program has ended.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // It fails only for a closed connection.
	}
	return conn, err
}

// Close closes all connections, and ends their requests.
func (l *Link) Close() { l.close() }

// RoundTrip implements http.RoundTripper.
func (l *Link) RoundTrip(request *http.Request) (*http.Response, error) {
	kind, _ := request.Context().Value(requestKindKey{}).(requestKind)
	if kind == kindPing {
		return l.ping(request)
	}
	defer l.checkWhileWaiting(request.Header.Clone())()
	reads := request.Method == http.MethodGet || kind == kindRead
	for {
		response, err := l.acquire().send(request, reads || kind == kindRepeatable)
		if !reads || !errors.Is(err, errReplaced) || l.open.Err() != nil {
			return response, err
		}
		if request.GetBody != nil {
			request = request.Clone(request.Context())
			if request.Body, err = request.GetBody(); err != nil {
				return nil, err
			}
		}
	}
}

// acquire returns the current connection, and keeps it open for one call of send.
func (l *Link) acquire() *connection {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current.requests.Add(1)
	return l.current
}

// requestKind marks the context of a request that the link treats specially.
type requestKind int

type requestKindKey struct{}

const (
	// kindPing checks the connection.
	kindPing requestKind = iota + 1
	// kindRead is a POST that changes nothing. The link repeats it like a GET.
	kindRead
	// kindRepeatable is a POST that is harmless to repeat. It fails when its connection is replaced, so that the caller repeats it at once.
	kindRepeatable
)

func withKind(ctx context.Context, kind requestKind) context.Context {
	return context.WithValue(ctx, requestKindKey{}, kind)
}

// connection is a transport with sockets of its own. With HTTP/2, it normally has one.
type connection struct {
	transport http.RoundTripper
	// inUse ends when the link has replaced the connection, and open when its sockets are closed.
	inUse, open   context.Context
	endUse, close context.CancelFunc
	requests      sync.WaitGroup
}

func (l *Link) newConnection() (*connection, error) {
	c := &connection{}
	c.open, c.close = context.WithCancel(l.open)
	c.inUse, c.endUse = context.WithCancel(c.open)
	sockets := connrotation.NewDialer(l.config.DialHolder.Dial)
	context.AfterFunc(c.open, sockets.CloseAll)
	config := *l.config
	config.DialHolder = &transport.DialHolder{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(c.open, cancel)()
		socket, err := sockets.DialContext(ctx, network, address)
		if c.open.Err() != nil {
			sockets.CloseAll()
		}
		return socket, err
	}}
	var err error
	if c.transport, err = transport.New(&config); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// retire ends the repeatable requests of a connection that gets no new ones. It closes the connection after the last of the others.
func (c *connection) retire() {
	c.endUse()
	go func() {
		c.requests.Wait()
		c.close()
	}()
}

// send sends a request that the caller has counted in c.requests. The request lasts until the body of its response is closed.
func (c *connection) send(request *http.Request, repeatable bool) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(request.Context())
	lifetime := c.open
	if repeatable {
		lifetime = c.inUse
	}
	unregister := context.AfterFunc(lifetime, func() { cancel(errReplaced) })
	finish := sync.OnceFunc(func() {
		unregister()
		cancel(nil)
		c.requests.Done()
	})
	if _, limited := ctx.Deadline(); !limited {
		limit := time.AfterFunc(RequestTimeout, func() { cancel(errNoResponse) })
		defer limit.Stop()
		// Do not count the handshakes, which have their own limits. On a slow link, they take twice as long as the request.
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { limit.Reset(RequestTimeout) }})
	}
	explain := func(err error) error {
		switch {
		case request.Context().Err() != nil:
			return err
		case lifetime.Err() != nil:
			return errReplaced
		case ctx.Err() != nil:
			return context.Cause(ctx)
		default:
			return err
		}
	}
	response, err := c.transport.RoundTrip(request.WithContext(ctx))
	if err != nil {
		defer finish()
		return nil, explain(err)
	}
	response.Body = responseBody{response.Body, explain, finish}
	return response, nil
}

// responseBody finishes its request when it is closed.
type responseBody struct {
	io.ReadCloser
	explain func(error) error
	finish  func()
}

func (b responseBody) Read(data []byte) (int, error) {
	count, err := b.ReadCloser.Read(data)
	if err != nil && err != io.EOF {
		err = b.explain(err)
	}
	return count, err
}

func (b responseBody) Close() error {
	defer b.finish()
	return b.ReadCloser.Close()
}

// notSentError is the error of a request that has never left this computer.
type notSentError struct{ error }

func (e notSentError) Unwrap() error { return e.error }

// sendRecorder returns a notSentError for a request that has failed before it had a connection.
type sendRecorder struct{ http.RoundTripper }

func (r sendRecorder) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx, connected := traceConnection(request.Context())
	response, err := r.RoundTripper.RoundTrip(request.WithContext(ctx))
	if err != nil && !connected() {
		err = notSentError{err}
	}
	return response, err
}

// traceConnection returns a context for a request, and a function that reports whether the request has got a connection.
func traceConnection(ctx context.Context) (context.Context, func() bool) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	return httptrace.WithClientTrace(ctx, trace), connected.Load
}
