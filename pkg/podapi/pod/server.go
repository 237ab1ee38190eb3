package pod

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/net/netutil"

	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

const (
	// maxConnections is the limit of each listener.
	maxConnections = 256
	// BodyTimeout is how long the body of a request may take.
	BodyTimeout = 5 * time.Second
	// shutdownTimeout is how long current requests may take when the process exits.
	shutdownTimeout = 5 * time.Second
	// memoryLimit is the default of GOMEMLIMIT. Pods set the variable from their memory limit.
	memoryLimit = 448 << 20
)

// The defaults of GOGC. I/O pods keep their data for long, so they need less headroom for garbage than Go's default of 100. A runtime
// needs the least, because most of its memory is tags.
const (
	ProbeGCPercent   = 75
	RuntimeGCPercent = 50
)

// LimitMemory makes the garbage collector work harder, above all before the pod reaches its memory limit: data of devices comes in bursts.
// GOGC and GOMEMLIMIT override it.
func LimitMemory(gcPercent int) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memoryLimit)
	}
}

// Server has two open listeners.
type Server struct{ api, health net.Listener }

// Listen opens both listeners. An error names the flag of the address.
func Listen(apiAddress, healthAddress string) (*Server, error) {
	api, err := net.Listen("tcp", apiAddress)
	if err != nil {
		return nil, fmt.Errorf("--listen: %w", err)
	}
	health, err := net.Listen("tcp", healthAddress)
	if err != nil {
		_ = api.Close()
		return nil, fmt.Errorf("--health-listen: %w", err)
	}
	return &Server{api, health}, nil
}

// Close closes both listeners if Serve was not called.
func (s *Server) Close() {
	_ = s.api.Close()
	_ = s.health.Close()
}

// Program is what runs behind the listeners.
type Program struct {
	Namespace   string
	Credentials wire.Credentials
	// API is served to the controllers and peers of the namespace, and its metrics also to the namespace's metrics collector.
	// Health is served to everyone, and calls ready for /readyz.
	API    http.Handler
	Health func(ready func() error) http.Handler
	// Work functions run concurrently until their context ends.
	Work []func(context.Context)
	Log  logr.Logger
}

// Serve serves and works until ctx ends or a listener fails. It then stops in this order: readiness, work, streams, other requests.
func (s *Server) Serve(ctx context.Context, p Program) error {
	// Streams are requests that never end by themselves, so they are cancelled before the servers shut down.
	requests, endRequests := context.WithCancel(context.Background())
	defer endRequests()
	ready := func() error {
		if ctx.Err() != nil {
			return errors.New("stopping")
		}
		return checkCredentials(p.Credentials, p.Namespace)
	}
	servers := []*http.Server{newServer(requests, limitCollector(p.Namespace, p.API), p.Log), newServer(requests, p.Health(ready), p.Log)}

	failed := make(chan error, len(servers))
	var serving, working sync.WaitGroup
	serve := func(what string, s *http.Server, l net.Listener) {
		serving.Go(func() {
			if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				failed <- fmt.Errorf("%s: %w", what, err)
			}
		})
	}
	serve("--listen", servers[0], tls.NewListener(netutil.LimitListener(s.api, maxConnections),
		wire.ServerConfig(p.Namespace, p.Credentials, authority.CollectorURI(p.Namespace))))
	serve("--health-listen", servers[1], netutil.LimitListener(s.health, maxConnections))

	workCtx, endWork := context.WithCancel(ctx)
	for _, work := range p.Work {
		working.Go(func() { work(workCtx) })
	}
	p.Log.Info("Serving", "namespace", p.Namespace, "listen", s.api.Addr().String(), "health", s.health.Addr().String())

	var err error
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	p.Log.Info("Stopping")
	endWork()
	working.Wait()
	endRequests()
	stopCtx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	for _, s := range servers {
		if s.Shutdown(stopCtx) != nil {
			_ = s.Close()
		}
	}
	serving.Wait()
	return err
}

func newServer(requests context.Context, handler http.Handler, log logr.Logger) *http.Server {
	return &http.Server{
		Handler:           limitBodyTime(handler),
		ReadHeaderTimeout: 5 * time.Second,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    16 << 10,
		// Streams use HTTP/1.1, so HTTP/2 is off.
		TLSNextProto: map[string]func(*http.Server, *tls.Conn, http.Handler){},
		BaseContext:  func(net.Listener) context.Context { return requests },
		ErrorLog:     slog.NewLogLogger(logr.ToSlogHandler(log), slog.LevelInfo),
	}
}

// limitCollector lets the metrics collector of the namespace read the metrics, and nothing else.
func limitCollector(namespace string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if wire.IsFrom(r, authority.CollectorURI(namespace)) {
			switch {
			case r.URL.Path != MetricsPath:
				http.Error(w, "this certificate is only for "+MetricsPath, http.StatusForbidden)
				return
			case wire.CertificateExpired(r, time.Now()):
				// Close the connection. The collector would otherwise reuse it, and never present its renewed certificate.
				w.Header().Set("Connection", "close")
				http.Error(w, "the client's certificate has expired since it connected", http.StatusUnauthorized)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// limitBodyTime limits the time for a request's body. Otherwise clients that never send an announced body could use up all connections, and
// the kubelet could not check the process.
func limitBodyTime(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Body != http.NoBody {
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(BodyTimeout))
		}
		next.ServeHTTP(w, r)
	})
}

// checkCredentials returns an error if peers would reject this process's certificate.
func checkCredentials(credentials wire.Credentials, namespace string) error {
	certificate, _, err := credentials()
	if err != nil {
		return fmt.Errorf("--tls-dir: %w", err)
	}
	if err := certificate.Leaf.VerifyHostname(authority.ProbeServerName(namespace)); err != nil {
		return fmt.Errorf("--tls-dir: %w", err)
	}
	return nil
}
