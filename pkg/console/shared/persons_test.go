package shared

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	consoleURL  = "https://console.example.com"
	testIdleAge = 15 * time.Minute
)

// startReviews starts a cluster that responds to each SelfSubjectReview with a status. Call it outside of a synctest bubble.
func startReviews(t *testing.T, status int) Cluster {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		fmt.Fprint(w, `{"kind":"SelfSubjectReview","apiVersion":"authentication.k8s.io/v1","status":{"userInfo":{"username":"person"}}}`)
	}))
	// An open connection would stop the virtual time.
	server.Config.SetKeepAlivesEnabled(false)
	server.Start()
	t.Cleanup(server.Close)
	return Cluster{URL: server.URL}
}

// screen is a browser that shifts share, with its console and provider.
type screen struct {
	t       *testing.T
	issuer  *issuer
	server  *Server
	cookies map[string]string
}

func newScreen(t *testing.T, h habits, cluster Cluster) *screen {
	issuer, provider := startIssuer(t, h)
	server := NewServer(Options{Origin: consoleURL, Cluster: cluster, Provider: provider, IdleTimeout: testIdleAge})
	t.Cleanup(func() {
		server.releaseLogins(t.Context())
		// Let the requests time out that the shutdown has left behind.
		time.Sleep(time.Minute)
	})
	return &screen{t: t, issuer: issuer, server: server, cookies: map[string]string{}}
}

func (s *screen) request(path string) *http.Request {
	request := httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, consoleURL+path, nil)
	for name, value := range s.cookies {
		request.Header.Add("Cookie", name+"="+value)
	}
	return request
}

func (s *screen) send(request *http.Request) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	s.server.ServeHTTP(response, request)
	for _, set := range response.Result().Cookies() {
		s.cookies[set.Name] = set.Value
	}
	return response
}

// tryLogin returns the response of the callback. The provider must accept the user.
func (s *screen) tryLogin(user string) *httptest.ResponseRecorder {
	s.t.Helper()
	response := s.send(s.request("/login"))
	require.Equal(s.t, http.StatusFound, response.Code, response.Body.String())
	address, err := url.Parse(response.Header().Get("Location"))
	require.NoError(s.t, err)
	code, err := s.issuer.enter(user, address.Query().Get("nonce"))
	require.NoError(s.t, err)
	return s.send(s.request("/callback?code=" + code + "&state=" + address.Query().Get("state")))
}

func (s *screen) logIn(user string) *login {
	s.t.Helper()
	response := s.tryLogin(user)
	require.NotNil(s.t, s.active(), response.Body.String())
	return s.active()
}

func (s *screen) active() *login { return s.server.loginOf(s.request("/")) }

// work keeps the active login from becoming idle for some time.
func (s *screen) work(duration time.Duration) {
	s.t.Helper()
	for end := time.Now().Add(duration); time.Now().Before(end); {
		require.NotNil(s.t, s.active(), "the login has ended")
		s.active().Touch()
		time.Sleep(min(time.Until(end), testIdleAge/2))
	}
}

func (s *screen) fail(prefix string) { s.issuer.locked(func() { s.issuer.failing = prefix }) }

func (s *screen) delay(path string, d time.Duration) {
	s.issuer.locked(func() { s.issuer.delay[path] = d })
}

// assertRevoked checks that the provider has no session, if it can revoke, and that the console has forgotten all logins.
func (s *screen) assertRevoked() {
	s.t.Helper()
	synctest.Wait()
	s.issuer.locked(func() { assert.Equal(s.t, s.issuer.revokes, s.issuer.ofBrowser.ended, "the session has ended") })
	for range s.server.logins.Range {
		assert.Fail(s.t, "the console still has a login")
	}
}

// shutDown ends Server.Serve. The next server does not know its logins.
func (s *screen) shutDown() {
	ctx, cancel := context.WithCancel(s.t.Context())
	time.AfterFunc(time.Millisecond, cancel)
	require.NoError(s.t, s.server.Serve(ctx, unusedListener{ctx.Done()}, &tls.Config{}))
	s.server.logins.Clear()
}

// unusedListener accepts no connection.
type unusedListener struct{ closed <-chan struct{} }

func (l unusedListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l unusedListener) Close() error   { return nil }

func (l unusedListener) Accept() (net.Conn, error) {
	<-l.closed
	// Let the server note its shutdown first.
	time.Sleep(time.Millisecond)
	return nil, net.ErrClosed
}

// ends has each way in which the active login of a screen can end.
var ends = []struct {
	name string
	// atNextLogin is set if the console revokes the token only when the next person logs in.
	atNextLogin bool
	end         func(*screen)
}{
	{name: "Log out", end: func(s *screen) { s.active().End() }},
	{name: "idle", end: func(*screen) { time.Sleep(testIdleAge + time.Second) }},
	{name: "maximum age", end: func(s *screen) {
		end, _ := s.active().ctx.Deadline()
		s.work(time.Until(end))
		time.Sleep(time.Second)
	}},
	{name: "expired", end: func(s *screen) {
		s.fail("/token")
		time.Sleep(tokenLifetime + time.Second)
		s.fail("")
	}},
	{name: "shutdown", end: (*screen).shutDown},
	{name: "Log out during a renewal", end: func(s *screen) {
		s.delay("/token", 4*time.Second)
		time.Sleep(time.Until(s.nextRenewal()) + time.Second)
		s.active().End()
		assert.Nil(s.t, s.active())
		s.delay("/token", 0)
		time.Sleep(4 * time.Second)
	}},
	{name: "replaced", atNextLogin: true, end: func(*screen) {}},
	{name: "Log out during an outage", atNextLogin: true, end: func(s *screen) {
		s.fail("/")
		s.active().End()
		time.Sleep(10 * time.Minute)
		s.fail("")
	}},
}

// nextRenewal returns when the active login first renews its tokens, or a time in the past.
func (s *screen) nextRenewal() time.Time {
	end, _ := s.active().ctx.Deadline()
	return end.Add(-maxLoginAge + tokenLifetime/2)
}

// Req: U-06
func TestNextShiftCanLogIn(t *testing.T) {
	cluster := startReviews(t, http.StatusCreated)
	for name, habits := range providers {
		for _, test := range ends {
			for _, next := range []string{"alice", "bob"} {
				// This case needs 480 renewals.
				if test.name == "maximum age" && (name != "strict" || next != "bob") {
					continue
				}
				t.Run(name+"/"+test.name+"/"+next, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						s := newScreen(t, habits, cluster)
						first := s.logIn("alice")
						test.end(s)
						if !test.atNextLogin {
							s.assertRevoked()
						}
						s.logIn(next)
						assert.Error(t, first.Context().Err())
						// No late revocation ends the new login.
						s.work(20 * time.Minute)
					})
				})
			}
		}
	}
}

// Req: U-06
func TestRandomShiftsAlwaysLogIn(t *testing.T) {
	cluster := startReviews(t, http.StatusCreated)
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				upTo := func(limit time.Duration) time.Duration { return time.Duration(random.Int64N(int64(limit))) }
				s := newScreen(t, providers["strict"], cluster)
				for range 10 {
					s.delay("/token", upTo(4*time.Second))
					s.delay("/revoke", upTo(2*time.Second))
					current := s.logIn([]string{"alice", "bob"}[random.IntN(2)])
					// End the login close to its first renewal.
					s.work(tokenLifetime/2 - 4*time.Second + upTo(8*time.Second))
					s.fail([]string{"", "/", "/revoke"}[random.IntN(3)])
					if random.IntN(3) > 0 {
						current.End()
					}
					time.Sleep(upTo([]time.Duration{time.Second, 30 * time.Minute}[random.IntN(2)]))
					s.fail("")
				}
				s.shutDown()
				s.assertRevoked()
			})
		})
	}
}

// Req: U-06
func TestRefusedLoginIsRevoked(t *testing.T) {
	for name, test := range map[string]struct {
		age     time.Duration
		failing string
		review  int
		advice  string
	}{
		"no auth_time":    {age: noAuthTime, advice: "--oidc-always-prompts instead (chart value console.oidc.alwaysPrompts)"},
		"earlier login":   {age: time.Hour, advice: "Log in again."},
		"no keys":         {failing: "/keys", advice: "gets no valid token"},
		"cluster refuses": {review: http.StatusUnauthorized, advice: "--oidc-issuer-url=" + issuerURL},
		"cluster fails":   {review: http.StatusInternalServerError, advice: "Log in again later."},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := startReviews(t, max(test.review, http.StatusCreated))
			synctest.Test(t, func(t *testing.T) {
				keycloak := providers["Keycloak"]
				keycloak.age = test.age
				s := newScreen(t, keycloak, cluster)
				s.server.Provider.AlwaysPrompts = false
				s.fail(test.failing)
				assert.Contains(t, s.tryLogin("alice").Body.String(), test.advice)
				s.assertRevoked()

				// A revocation that is still pending gives no access, and the next login completes it.
				s.fail(cmp.Or(test.failing, "/revoke"))
				s.tryLogin("bob")
				assert.Nil(t, s.active())
				synctest.Wait()
				s.fail(test.failing)
				s.tryLogin("carol")
			})
		})
	}
}

// Req: U-06
func TestRevocationOutlastsAnOutage(t *testing.T) {
	cluster := startReviews(t, http.StatusCreated)
	for outage, revoked := range map[time.Duration]bool{time.Second: true, time.Hour: true, 2 * time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			s := newScreen(t, providers["Keycloak"], cluster)
			first := s.logIn("alice")
			s.fail("/")
			first.End()
			time.Sleep(outage)
			s.fail("")
			<-first.finished
			s.issuer.locked(func() {
				assert.Equal(t, revoked, s.issuer.ofBrowser.ended, outage)
				assert.Less(t, s.issuer.revocations, 30, outage)
			})
		})
	}
}

// Req: U-06
func TestHangingRevocationBlocksNothing(t *testing.T) {
	cluster := startReviews(t, http.StatusCreated)
	synctest.Test(t, func(t *testing.T) {
		s := newScreen(t, providers["Keycloak"], cluster)
		s.delay("/revoke", time.Hour)
		took := func(step func()) time.Duration {
			began := time.Now()
			step()
			return time.Since(began).Truncate(time.Second)
		}
		assert.Zero(t, took(s.logIn("alice").End))
		assert.Zero(t, took(func() { assert.Contains(t, s.send(s.request("/account")).Body.String(), needsLogin) }))
		assert.Equal(t, releaseTimeout, took(func() { s.logIn("bob") }))
		assert.Equal(t, releaseTimeout, took(s.shutDown))
	})
}

// Req: U-06
func TestFailedLoginRequestLogsNoUserOut(t *testing.T) {
	cluster := startReviews(t, http.StatusCreated)
	synctest.Test(t, func(t *testing.T) {
		s := newScreen(t, providers["Keycloak"], cluster)
		s.logIn("alice")
		for _, from := range []string{"cross-site", "same-site"} {
			request := s.request("/login")
			request.Header.Set("Sec-Fetch-Site", from)
			assert.Equal(t, "/", s.send(request).Header().Get("Location"))
		}
		s.fail("/")
		assert.Equal(t, http.StatusBadGateway, s.send(s.request("/login")).Code)
		assert.NotNil(t, s.active())
	})
}
