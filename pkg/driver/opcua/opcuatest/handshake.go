package opcuatest

import (
	"context"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// Handshake has the times that a small PLC needs for RSA. By default, later requests of the same connection wait meanwhile.
type Handshake struct {
	// Token is the time for each security token of a connection in memory. Login is the time for ActivateSession.
	Token, Login time.Duration
	// InBackground lets requests overtake a token. BlocksAll makes the requests of all connections wait.
	InBackground, BlocksAll bool
}

// SetHandshake sets the times of later handshakes.
func (s *Server) SetHandshake(h Handshake) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handshake = h
}

func (s *Server) currentHandshake() Handshake {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.handshake
}

// compute takes the time that the server needs for a request of the handshake.
func (s *Server) compute(ctx context.Context, request ua.Request) {
	h := s.currentHandshake()
	var needed time.Duration
	switch request.(type) {
	case *ua.OpenSecureChannelRequest:
		needed = h.Token
	case *ua.ActivateSessionRequest:
		needed = h.Login
	default:
		return
	}
	if h.BlocksAll {
		s.mu.Lock()
		s.busyUntil = time.Now().Add(needed)
		s.mu.Unlock()
	}
	wakeup.Sleep(ctx, needed)
}
