// Package shared serves the console to a control room (requirement U-06). It has no credentials: each page reaches the cluster with the
// token of its station (an enrolled screen) or of the person who has logged in.
//
//	GET  /account    reports whether this browser may connect
//	POST /account    makes the browser a station
//	GET  /login      redirects to the identity provider
//	GET  /callback   completes the login when the provider redirects back
//	GET  /live       opens the WebSocket of a page
//
// A station's token is in its cookie, so every replica can serve it. A person's tokens are in the memory of one replica.
package shared

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/console"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// When one of these limits is exceeded, the server ends the oldest connection, page or login, and accepts the new one.
// So a flood cannot lock out a screen that connects again.
const (
	// maxConnections is for all connections that are not pages.
	maxConnections = 2000
	// maxConnectionsOfHost is for those of one address. So one host cannot push out the others.
	maxConnectionsOfHost = 300
	// maxPages is for each station and for each person.
	maxPages = 16
	// maxStationPages is for all stations of a namespace.
	maxStationPages = 200
	// maxLogins is for each person.
	maxLogins = 16
)

// Options are the settings of a Server.
type Options struct {
	// Origin is the address in the address bar, as frontend.ConsoleOrigin returns it.
	Origin string
	// Site is the namespace that a person sees first.
	Site    string
	Cluster Cluster
	// Provider is nil if only stations use the console.
	Provider *Provider
	// IdleTimeout ends a login whose pages no person touches.
	IdleTimeout time.Duration
}

// Server is one replica of the shared console.
type Server struct {
	Options
	replica  *console.Replica
	routes   *http.ServeMux
	reviewer *reviewer
	// logins has each *login by the value of its cookie.
	logins sync.Map
	// serving lets Serve wait for the open pages and callbacks at shutdown. Each holds a read lock.
	serving sync.RWMutex

	// Each roster enforces one of the limits above, by ending its oldest member.
	connections, connectionsOfHosts, pages, stationPages, loginsOfPersons roster
}

// NewServer returns a Server. It needs neither the cluster nor the provider to start.
func NewServer(options Options) *Server {
	s := &Server{
		Options:            options,
		replica:            &console.Replica{Timers: frontend.RealTimers()},
		routes:             http.NewServeMux(),
		reviewer:           newReviewer(options.Cluster),
		connections:        roster{limit: maxConnections},
		connectionsOfHosts: roster{limit: maxConnectionsOfHost},
		pages:              roster{limit: maxPages},
		stationPages:       roster{limit: maxStationPages},
		loginsOfPersons:    roster{limit: maxLogins},
	}
	s.routes.HandleFunc("/", console.ServeFile)
	s.routes.HandleFunc("GET /account", s.serveAccount)
	s.routes.HandleFunc("POST /account", s.serveEnrolment)
	s.routes.HandleFunc("GET /live", s.serveLive)
	if s.Provider != nil {
		s.routes.HandleFunc("GET /login", s.serveLogin)
		s.routes.HandleFunc("GET /callback", s.serveCallback)
	}
	return s
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/healthz" {
		return
	}
	if r.Method == http.MethodGet && r.URL.Path != "/live" {
		// Exempt plain GET requests from the origin check of Guard. After a login, a client may still send the origin of the identity
		// provider while it follows the redirects. This is safe, because pages of other origins cannot read the response.
		r.Header.Del("Origin")
	}
	if !console.Guard(w, r, s.Origin) {
		return
	}
	// Relax the policy that Guard has set. A station opens the login in a pop-up, and needs its handle to close an unfinished login.
	w.Header().Set("Cross-Origin-Opener-Policy", "same-origin-allow-popups")
	if r.URL.Path == "/login" || r.URL.Path == "/callback" {
		w.Header().Del("Cross-Origin-Opener-Policy")
	}
	s.routes.ServeHTTP(w, r)
}

// Serve serves TLS on a listener until the context ends.
func (s *Server) Serve(ctx context.Context, listener net.Listener, config *tls.Config) error {
	server := &http.Server{
		Handler: s, BaseContext: func(net.Listener) context.Context { return ctx }, ConnState: s.limitConnections(),
		ReadTimeout: frontend.ReadTimeout, WriteTimeout: time.Minute, IdleTimeout: time.Minute, MaxHeaderBytes: 32 << 10,
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	// Discard the server's log, because anyone who reaches the port could fill it with failed handshakes.
	server.ErrorLog = log.New(io.Discard, "", 0)
	// This listener does not offer HTTP/2, so a connection has only one request at a time.
	if err := server.Serve(tls.NewListener(listener, config)); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	// Wait until all pages have ended, so that the stop commands in progress still reach the cluster.
	s.serving.Lock()
	defer s.serving.Unlock()
	s.releaseLogins(ctx)
	return nil
}

// limitConnections returns the ConnState hook that enforces the connection limits. A hijacked connection no longer counts: it is the
// WebSocket of an authenticated page, and pages have their own limits.
func (s *Server) limitConnections() func(net.Conn, http.ConnState) {
	// leaves maps each counted connection to the functions that remove it from the two rosters.
	var leaves sync.Map
	return func(conn net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			// Close the underlying TCP connection, because closing the TLS connection could wait for the client.
			end := func() { _ = conn.(*tls.Conn).NetConn().Close() }
			host := hostOf(conn.RemoteAddr().String())
			leaves.Store(conn, []func(){s.connectionsOfHosts.join(host, end), s.connections.join("", end)})
		case http.StateHijacked, http.StateClosed:
			if found, ok := leaves.LoadAndDelete(conn); ok {
				for _, leave := range found.([]func()) {
					leave()
				}
			}
		}
	}
}

// setCookie sets a cookie that scripts and other hosts cannot read or replace. A negative age deletes it.
func setCookie(w http.ResponseWriter, name, value string, age time.Duration) {
	// Lax, because the provider sends the browser back from another site.
	http.SetCookie(w, &http.Cookie{
		Name: name, Value: value, Path: "/", MaxAge: int(age.Seconds()), Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode,
	})
}

// cookie returns the value of a cookie, or "".
func cookie(r *http.Request, name string) string {
	found, err := r.Cookie(name)
	if err != nil {
		return ""
	}
	return found.Value
}
