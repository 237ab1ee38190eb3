package shared

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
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
	refusal := func(status int, code string) error {
		return &oauth2.RetrieveError{Response: &http.Response{StatusCode: status}, ErrorCode: code}
	}
	for name, test := range map[string]struct {
		refresh string
		// failure is the answer of the provider from the start until repaired.
		failure           error
		repaired, touched time.Duration
		want              time.Duration
	}{
		"idle":                  {refresh: "r", want: idle},
		"touched for an hour":   {refresh: "r", touched: time.Hour, want: time.Hour + idle},
		"touched for ever":      {refresh: "r", touched: 2 * maxLoginAge, want: maxLoginAge},
		"no refresh token":      {want: lifetime},
		"session has ended":     {refresh: "r", failure: refusal(400, "invalid_grant"), repaired: time.Hour, want: lifetime / 2},
		"ended with status 403": {refresh: "r", failure: refusal(403, "invalid_grant"), repaired: time.Hour, want: lifetime / 2},
		"Dex has revoked it":    {refresh: "r", failure: refusal(400, "invalid_request"), repaired: time.Hour, want: lifetime / 2},
		"400 without a code":    {refresh: "r", failure: refusal(400, ""), repaired: time.Hour, want: lifetime / 2},
		"Dex has failed":        {refresh: "r", failure: refusal(500, "invalid_request"), repaired: lifetime - time.Minute, want: idle},
		"secret is rotated":     {refresh: "r", failure: refusal(401, "invalid_client"), repaired: lifetime - time.Minute, want: idle},
		"rate limit":            {refresh: "r", failure: refusal(429, ""), repaired: lifetime - time.Minute, want: idle},
		"provider is down":      {refresh: "r", failure: io.EOF, repaired: time.Hour, want: lifetime},
		"provider has stalled":  {refresh: "r", failure: io.EOF, repaired: lifetime - 5*time.Second, want: idle},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				l := newLogin(t.Context(), "alice", "first", idle)
				for at := time.Minute; at <= test.touched; at += time.Minute {
					defer time.AfterFunc(at, l.Touch).Stop()
				}
				first := tokens{id: "first", refresh: test.refresh, expiry: began.Add(lifetime)}
				l.keepRenewed(first, func(_ context.Context, previous tokens) (tokens, error) {
					if time.Since(began) < test.repaired {
						return previous, test.failure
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

// Req: U-06, I-15
func TestForgedTokensDelayNoStation(t *testing.T) {
	const forgeries = 64
	tokenOf := func(issuer, signature string) string {
		return "e30." + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"iss":%q}`, issuer)) + "." + signature
	}
	for name, test := range map[string]struct {
		// forged returns the host and the issuer of a forged token. The station has the host 1 and the issuer "cluster".
		forged func(i int) (host int, issuer string)
		// asked is the number of forged tokens that reach the cluster.
		asked int
	}{
		"one host":       {func(int) (int, string) { return 2, "provider" }, maxReviewsOfIssuer},
		"behind a proxy": {func(int) (int, string) { return 1, "provider" }, maxReviewsOfIssuer},
		"same issuer":    {func(int) (int, string) { return 2, "cluster" }, maxReviewsOfIssuer},
		"many issuers":   {func(i int) (int, string) { return 2, fmt.Sprint(i) }, maxReviewsOfHost},
		"many hosts":     {func(i int) (int, string) { return 2 + i, "provider" }, forgeries},
	} {
		t.Run(name, func(t *testing.T) {
			hanging := make(chan struct{}, forgeries)
			cluster := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				if strings.HasSuffix(r.Header.Get("Authorization"), "forged") {
					if r.Method == http.MethodPost { // A GET is the check of the connection.
						hanging <- struct{}{}
					}
					<-r.Context().Done()
					return
				}
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprint(w, `{"kind":"SelfSubjectReview","apiVersion":"authentication.k8s.io/v1",`,
					`"status":{"userInfo":{"username":"wall"}}}`)
			}))
			defer cluster.Close()
			r := newReviewer(Cluster{URL: cluster.URL})
			defer func() { r.link.Load().Close() }()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			ask := func(host int, token string) (string, error) {
				return r.userOf((&http.Request{RemoteAddr: fmt.Sprintf("192.0.2.%d:1", host)}).WithContext(ctx), token)
			}
			var flood sync.WaitGroup
			for i := range forgeries {
				host, issuer := test.forged(i)
				flood.Go(func() { _, _ = ask(host, tokenOf(issuer, "forged")) })
			}
			for range test.asked {
				<-hanging
			}
			user, err := ask(1, tokenOf("cluster", "valid"))
			require.NoError(t, err)
			assert.Equal(t, "wall", user)
			assert.Empty(t, hanging, "more tokens have reached the cluster")
			cancel()
			flood.Wait()
			assert.Empty(t, r.hosts.groups)
			assert.Empty(t, r.issuers.groups)
		})
	}
}

// Req: U-06
func TestSlowTokenCheckIsNotRepeatedAtOnce(t *testing.T) {
	t.Parallel()
	var reviews atomic.Int32
	cluster := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && reviews.Add(1) == 1 {
			time.Sleep(time.Second)
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"status":{"userInfo":{"username":"wall"}}}`)
	}))
	defer cluster.Close()
	r := newReviewer(Cluster{URL: cluster.URL})
	ask := func(token string) int32 {
		user, err := r.userOf(httptest.NewRequest(http.MethodGet, "/account", nil), token)
		assert.NoError(t, err)
		assert.Equal(t, "wall", user)
		return reviews.Load()
	}
	assert.Equal(t, []int32{1, 1, 2}, []int32{ask("a"), ask("a"), ask("b")})
	assert.Eventually(t, func() bool { return ask("a") > 2 }, time.Minute, 100*time.Millisecond, "the token is trusted only briefly")
}
