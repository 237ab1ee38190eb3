// Package opcuatest has an OPC UA server for tests, with nested variables, units, ranges, users, and faults on request. It uses the
// protocol of gopcua and shares no code with the driver.
//
// It does not support discovery except GetEndpoints, events, methods, history, continuation points and user certificates. Faulty
// servers are in the driver's own tests, and other features in the interoperability tests.
package opcuatest

import (
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/x509"
	_ "embed" // the server's certificate and key
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uacp"
	"github.com/gopcua/opcua/uasc"

	"github.com/fieldplane/fieldplane/pkg/driver/internal/devicetest"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// identity has the certificate and key of all servers, so that the thumbprint is constant. It is not secret.
//
//go:embed identity.pem
var identity []byte

// Thumbprint is the SHA-256 thumbprint of a server's certificate, unless Options replace it.
const Thumbprint = "c18c3dc7134a396657c8e37de13140ec03d9712c1edb129562dada270e11f15f"

// Certificate returns that certificate as PEM.
func Certificate() []byte {
	block, _ := pem.Decode(identity)
	return pem.EncodeToMemory(block)
}

// Options describe a server.
type Options struct {
	// Address is host:port. With port 0, the first Start chooses a port.
	Address string
	// Name is the product name.
	Name string
	// Variables are the variables below Objects.
	Variables []Variable
	// Users has the passwords by user name. If it is empty, everyone may read. Otherwise, only these users may.
	Users map[string]string
	// WithoutNone refuses security policy None, also for discovery.
	WithoutNone bool
	// EncryptPasswords requires encrypted passwords on unencrypted channels too. Clients only get the certificate for that if they have
	// sent their own.
	EncryptPasswords bool
	// Certificate replaces the server's certificate, in DER. The server keeps its key. Issuers follow it in the server's responses.
	Certificate, Issuers []byte
	// HideCertificate omits the certificate from the responses on unencrypted channels, except from endpoints with security.
	HideCertificate bool
	// Simatic adds the operating mode of a Siemens CPU. It is ModeRun at first.
	Simatic bool
	// Lazy makes a value of Set visible only while its variable is monitored. A new item first gets the old value.
	Lazy bool
	// NodesPerRead is the limit of a Read request; the default is 40.
	NodesPerRead int
	// Workers is the number of Read requests that the server handles at the same time, like a gateway. The default is one, in order.
	Workers int
	// TokenLifetime limits the lifetime of the security tokens of connections in memory.
	TokenLifetime time.Duration
}

// lazyDelay is how long a lazy server needs to refresh a variable for a new item.
const lazyDelay = 600 * time.Millisecond

// Server is an OPC UA server with the policies None and Basic256Sha256 (Sign, SignAndEncrypt). Its methods may be called concurrently.
type Server struct {
	*devicetest.Port

	certificate   []byte
	chain         []byte
	key           *rsa.PrivateKey
	interceptor   atomic.Pointer[Interceptor]
	tokenLifetime time.Duration

	mu    sync.Mutex
	name  string
	users map[string]string
	// See Options.
	withoutNone, encryptPasswords, hideCertificate, lazy bool

	nodes        map[string]*node
	nodesPerRead int
	// namespace is the index of Namespace.
	namespace uint16
	// workers has an element for each concurrent Read request.
	workers chan struct{}

	sessions map[string]*session
	last     uint32

	limits       Limits
	unresponsive func(path string) bool
	// cycling has the goroutines of the subscriptions. They end with cycles.
	cycling    sync.WaitGroup
	cycles     context.Context
	stopCycles context.CancelFunc

	blackhole bool
	delay     time.Duration
	requests  int
	handshake Handshake
	// busyUntil is the end of a computation that blocks all connections.
	busyUntil time.Time
}

// New returns a server. Start starts it.
func New(o Options) (*Server, error) {
	s := &Server{
		name: o.Name, users: map[string]string{}, sessions: map[string]*session{},
		withoutNone: o.WithoutNone, encryptPasswords: o.EncryptPasswords, hideCertificate: o.HideCertificate, lazy: o.Lazy,
		nodesPerRead: cmp.Or(o.NodesPerRead, operationLimit), workers: make(chan struct{}, o.Workers), namespace: 1,
		tokenLifetime: cmp.Or(o.TokenLifetime, time.Hour),
	}
	s.SetLimits(Limits{})
	s.cycles, s.stopCycles = context.WithCancel(context.Background())
	s.Port = devicetest.NewPort(o.Address, func(ctx context.Context, conn net.Conn) {
		s.mu.Lock()
		s.last++
		id := s.last
		s.mu.Unlock()
		ctx, cancel := context.WithCancel(ctx)
		r := &responder{server: s}
		defer r.publishing.Wait()
		defer func() { _ = conn.Close() }()
		defer cancel()
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = s.serve(ctx, r, tcp, id)
			return
		}
		channel := &plainChannel{responder: r, conn: conn, id: id}
		_ = channel.serve(ctx)
	})
	maps.Copy(s.users, o.Users)
	block, rest := pem.Decode(identity)
	s.certificate = block.Bytes
	if o.Certificate != nil {
		s.certificate = slices.Clip(o.Certificate)
	}
	s.chain = slices.Concat(s.certificate, o.Issuers)
	block, _ = pem.Decode(rest)
	var err error
	if s.key, err = x509.ParsePKCS1PrivateKey(block.Bytes); err != nil {
		return nil, err
	}
	if s.nodes, err = addressSpace(o.Name, o.Variables, s.nodesPerRead); err != nil || !o.Simatic {
		return s, err
	}
	return s, s.addOperatingMode()
}

// Stop refuses new connections, resets the open ones and ends all sessions, like a device whose program has crashed.
func (s *Server) Stop() {
	s.Port.Stop()
	s.mu.Lock()
	clear(s.sessions)
	s.stopCycles()
	s.cycles, s.stopCycles = context.WithCancel(context.Background())
	s.mu.Unlock()
	s.cycling.Wait()
}

// Close stops the server and frees its port.
func (s *Server) Close() error {
	s.Stop()
	return s.Port.Close()
}

// Endpoint returns the endpoint for an IOModule.
func (s *Server) Endpoint() string { return "opc.tcp://" + s.Addr() }

// Blackhole makes the server unresponsive on all connections. Requests during this time are lost.
func (s *Server) Blackhole(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blackhole = on
}

// Delay delays every reply.
func (s *Server) Delay(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay = d
}

// SetPassword changes a user's password and ends all sessions.
func (s *Server) SetPassword(user, password string) {
	s.mu.Lock()
	s.users[user] = password
	clear(s.sessions)
	s.mu.Unlock()
	s.Reset()
}

// Requests returns the number of requests on real sockets, without those that opened channels.
func (s *Server) Requests() int { return s.count(func() int { return s.requests }) }

// Sessions returns the number of activated sessions.
func (s *Server) Sessions() int {
	return s.count(func() int {
		n := 0
		for _, session := range s.sessions {
			if session.active {
				n++
			}
		}
		return n
	})
}

func (s *Server) count(n func() int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return n()
}

// delayReply waits for the configured delay and reports whether to send a reply.
func (s *Server) delayReply(ctx context.Context) bool {
	s.mu.Lock()
	blackhole := s.blackhole
	delay := s.delay + max(0, time.Until(s.busyUntil))
	s.mu.Unlock()
	wakeup.Sleep(ctx, delay)
	return !blackhole && ctx.Err() == nil
}

// responder responds to the requests of one connection in order. Only Publish requests and those of workers do not delay later ones.
type responder struct {
	server     *Server
	sending    sync.Mutex
	publishing sync.WaitGroup
}

func (r *responder) handle(ctx context.Context, channel signer, request ua.Request, send func(ua.Response) error) error {
	s := r.server
	reply := func(response ua.Response) error {
		if response == nil {
			return nil
		}
		r.sending.Lock()
		defer r.sending.Unlock()
		return send(response)
	}
	publish, isPublish := request.(*ua.PublishRequest)
	if !isPublish {
		if !s.delayReply(ctx) {
			return nil
		}
		s.compute(ctx, request)
		answer := func() error {
			return reply(s.respond(request, func() ua.Response { return s.answer(channel, request) }))
		}
		if _, isRead := request.(*ua.ReadRequest); !isRead || cap(s.workers) == 0 {
			return answer()
		}
		r.publishing.Go(func() {
			select {
			case s.workers <- struct{}{}:
				_ = answer()
				<-s.workers
			case <-ctx.Done():
			}
		})
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.blackhole {
		if err := s.acknowledge(publish); err != nil {
			return err
		}
		r.publishing.Go(func() {
			if response := s.respond(request, func() ua.Response { return s.publish(ctx, request) }); s.delayReply(ctx) {
				// After an error, receiving fails too.
				_ = reply(response)
			}
		})
	}
	return nil
}

// serve handles one connection until it ends.
func (s *Server) serve(ctx context.Context, r *responder, tcp *net.TCPConn, id uint32) error {
	ack := *uacp.DefaultServerACK
	conn, err := uacp.NewConn(tcp, &ack)
	if err != nil {
		return err
	}
	// The listener of uacp cannot be used: it accepts no other connections during the handshake, and ignores Blackhole.
	hello, err := conn.Receive()
	if err != nil {
		return err
	}
	if len(hello) < 4 || string(hello[:4]) != "HELF" {
		return errors.New("no hello")
	}
	for !s.delayReply(ctx) {
		// Receive only to detect the end of the connection.
		if _, err := conn.Receive(); err != nil {
			return err
		}
	}
	if err := conn.Send("ACKF", &ack); err != nil {
		return err
	}
	failures := make(chan error, 1)
	config, err := s.security(tcp)
	if err != nil {
		return err
	}
	if s.withoutNone && config.SecurityPolicyURI == ua.SecurityPolicyURINone {
		conn.SendError(ua.StatusBadSecurityPolicyRejected)
		return ua.StatusBadSecurityPolicyRejected
	}
	channel, err := uasc.NewServerSecureChannel(s.Endpoint(), conn, config, failures, id, 1, id)
	if err != nil {
		return err
	}
	for {
		message := channel.Receive(ctx)
		if message.Err != nil {
			return message.Err
		}
		request := message.Request()
		if request == nil {
			continue // a channel was opened
		}
		s.mu.Lock()
		s.requests++
		s.mu.Unlock()
		send := func(response ua.Response) error {
			return channel.SendResponseWithContext(ctx, message.RequestID, response)
		}
		if err := r.handle(ctx, channel, request, send); err != nil {
			return fmt.Errorf("%T: %w", request, err)
		}
	}
}
