package shared

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/oauth2"
)

// Req: U-06
func TestLoginEndsInTime(t *testing.T) {
	const lifetime, idle = 4 * time.Minute, 15 * time.Minute
	ended := &oauth2.RetrieveError{ErrorCode: "invalid_grant"}
	for name, test := range map[string]struct {
		refresh string
		// failure is the answer of the provider from the start until repaired.
		failure           error
		repaired, touched time.Duration
		want              time.Duration
	}{
		"idle":                 {refresh: "r", want: idle},
		"touched for an hour":  {refresh: "r", touched: time.Hour, want: time.Hour + idle},
		"touched for ever":     {refresh: "r", touched: 2 * maxLoginAge, want: maxLoginAge},
		"no refresh token":     {want: lifetime},
		"session has ended":    {refresh: "r", failure: ended, repaired: time.Hour, want: lifetime / 2},
		"provider is down":     {refresh: "r", failure: io.EOF, repaired: time.Hour, want: lifetime},
		"provider has stalled": {refresh: "r", failure: io.EOF, repaired: lifetime - 5*time.Second, want: idle},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				l := newLogin(t.Context(), "alice", "first", idle)
				for at := time.Minute; at <= test.touched; at += time.Minute {
					defer time.AfterFunc(at, l.Touch).Stop()
				}
				first := tokens{id: "first", refresh: test.refresh, expiry: began.Add(lifetime)}
				l.run(first, func(_ context.Context, previous tokens) (tokens, error) {
					if time.Since(began) < test.repaired {
						return tokens{}, test.failure
					}
					sent, _ := l.Token()
					assert.Equal(t, previous.id, sent.AccessToken)
					return tokens{id: time.Now().String(), refresh: "r", expiry: time.Now().Add(lifetime)}, nil
				})
				assert.Equal(t, test.want, time.Since(began))
				assert.Error(t, l.Context().Err())
			})
		})
	}
}

func TestRosterEndsTheOldestOfAGroup(t *testing.T) {
	r := roster{limit: 2}
	var ended []string
	var leaves []func()
	join := func(group string, number int) {
		leaves = append(leaves, r.join(group, func() { ended = append(ended, fmt.Sprint(group, number)) }))
	}
	join("b", 0)
	for i := range 4 {
		join("a", i)
	}
	leaves[3]()
	join("a", 4)
	assert.Equal(t, []string{"a0", "a1"}, ended)
	for _, leave := range leaves {
		leave()
	}
	assert.Empty(t, r.groups)
}

// closeCounter is a connection from a host that counts how often it is closed.
type closeCounter struct {
	net.Conn
	host   byte
	closed *int
}

func (c closeCounter) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, c.host)} }

func (c closeCounter) Close() error {
	*c.closed++
	return nil
}

// Req: U-06
func TestFloodEndsItsOwnConnectionsFirst(t *testing.T) {
	track := NewServer(Options{}).limitConnections()
	open := func(host byte, closed *int) net.Conn {
		conn := tls.Server(closeCounter{host: host, closed: closed}, nil)
		track(conn, http.StateNew)
		return conn
	}
	var pages, screens, floods int
	track(open(1, &pages), http.StateHijacked)
	open(2, &screens)
	for range maxConnectionsOfHost + 7 {
		open(1, &floods)
	}
	require.Equal(t, []int{0, 0, 7}, []int{pages, screens, floods})
	for i := range maxConnections {
		open(byte(i), &floods)
	}
	assert.Equal(t, []int{0, 1}, []int{pages, screens}, "many hosts push out connections, but no page")
}
