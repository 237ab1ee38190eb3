package shared

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/stretchr/testify/require"
)

const (
	issuerURL     = "https://login.example.com"
	tokenLifetime = 4 * time.Minute
	// noAuthTime is the age of tokens that lack the claim.
	noAuthTime = -time.Hour
)

// habits are the differences between providers.
type habits struct {
	// keepsSession gives a browser one session for all its logins. The provider refuses another user while that session lasts.
	keepsSession bool
	// revokes offers RFC 7009. Revoking a refresh token ends its session.
	revokes bool
	// rotates accepts each refresh token only once, also for a revocation.
	rotates bool
	// secret is empty for a public client. With secretInForm, the provider refuses HTTP Basic authentication.
	secret       string
	secretInForm bool
	// age is the time since the authentication.
	age time.Duration
}

// providers has the habits that are in the source of Keycloak 26.8.4 (AuthenticationProcessor, DefaultRefreshTokenProvider and
// ClientIdAndSecretAuthenticator), and of Dex 2.45.1 and 2.46.1 (package server). The strict one has the worst that RFC 7009 allows.
var providers = map[string]habits{
	"Keycloak":                 {keepsSession: true, revokes: true, secret: "a+b c%"},
	"Keycloak, public client":  {keepsSession: true, revokes: true},
	"Keycloak, secret in form": {keepsSession: true, revokes: true, secret: "s", secretInForm: true},
	"strict":                   {keepsSession: true, revokes: true, rotates: true, secret: "s"},
	"Dex 2.45":                 {rotates: true, secret: "s", age: noAuthTime},
	"Dex 2.46":                 {rotates: true, secret: "s"},
}

var errDifferentUser = errors.New("you are already authenticated as different user")

// issuer is a provider on an in-memory network, with one browser.
type issuer struct {
	key *ecdsa.PrivateKey

	mu sync.Mutex
	habits
	// failing is the prefix of the paths that return an error.
	failing string
	// delay is the time between the effect of a request and its response, by path.
	delay map[string]time.Duration
	// ofBrowser is the last session of the browser.
	ofBrowser *providerSession
	// grants has the session of each valid code and refresh token.
	grants      map[string]*providerSession
	revocations int
}

type providerSession struct {
	user, nonce string
	ended       bool
}

func startIssuer(t *testing.T, h habits) (*issuer, *Provider) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	i := &issuer{key: key, habits: h, grants: map[string]*providerSession{}, delay: map[string]time.Duration{}}
	p := &Provider{Issuer: issuerURL, ClientID: "console", AlwaysPrompts: h.age == noAuthTime}
	p.client = &http.Client{Transport: httptest.NewTestServer(t, i).Client().Transport, Timeout: 10 * time.Second}
	if h.secret != "" {
		p.SecretFile = filepath.Join(t.TempDir(), "client-secret")
		require.NoError(t, os.WriteFile(p.SecretFile, []byte(h.secret+"\n"), 0o600))
	}
	return i, p
}

// locked runs a function that reads or changes the issuer.
func (i *issuer) locked(use func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	use()
}

// enter logs a user in at the provider, and returns the code.
func (i *issuer) enter(user, nonce string) (string, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !i.keepsSession || i.ofBrowser == nil || i.ofBrowser.ended {
		i.ofBrowser = &providerSession{user: user}
	}
	if i.ofBrowser.user != user {
		return "", errDifferentUser
	}
	i.ofBrowser.nonce = nonce
	return i.grant(i.ofBrowser), nil
}

func (i *issuer) grant(session *providerSession) string {
	token := rand.Text()
	i.grants[token] = session
	return token
}

func (i *issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	var delay time.Duration
	i.locked(func() {
		delay = i.delay[r.URL.Path]
		// The server buffers this response until the handler returns.
		i.respond(w, r)
	})
	select {
	case <-time.After(delay):
	case <-r.Context().Done():
	}
}

func (i *issuer) respond(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/revoke" {
		i.revocations++
	}
	switch {
	case i.failing != "" && strings.HasPrefix(r.URL.Path, i.failing):
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == "/.well-known/openid-configuration":
		metadata := map[string]any{
			"issuer": issuerURL, "authorization_endpoint": issuerURL + "/auth", "token_endpoint": issuerURL + "/token",
			"jwks_uri": issuerURL + "/keys", "id_token_signing_alg_values_supported": []string{oidc.ES256},
		}
		if i.revokes {
			metadata["revocation_endpoint"] = issuerURL + "/revoke"
		}
		json.NewEncoder(w).Encode(metadata)
	case r.URL.Path == "/keys":
		keys := oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: i.key.Public(), KeyID: "key", Algorithm: oidc.ES256}}}
		keys.ServeHTTP(w, r)
	case !i.isClient(r):
		w.WriteHeader(http.StatusUnauthorized)
	case r.URL.Path == "/revoke":
		if session := i.grants[r.PostFormValue("token")]; session != nil {
			session.ended = true
		}
	default:
		i.issue(w, r)
	}
}

func (i *issuer) isClient(r *http.Request) bool {
	if id, escaped, found := r.BasicAuth(); found {
		secret, _ := url.QueryUnescape(escaped)
		return !i.secretInForm && id == "console" && secret == i.secret
	}
	return r.PostFormValue("client_id") == "console" && r.PostFormValue("client_secret") == i.secret
}

func (i *issuer) issue(w http.ResponseWriter, r *http.Request) {
	grant := r.PostFormValue("code") + r.PostFormValue("refresh_token")
	session := i.grants[grant]
	if session == nil || session.ended {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"error": "invalid_grant"}`)
		return
	}
	if i.rotates {
		delete(i.grants, grant)
	}
	now := time.Now()
	claims := map[string]any{
		"iss": issuerURL, "aud": "console", "sub": session.user, "nonce": session.nonce,
		"iat": now.Unix(), "exp": now.Add(tokenLifetime).Unix(),
	}
	if i.age != noAuthTime {
		claims["auth_time"] = now.Add(-i.age).Unix()
	}
	encoded, _ := json.Marshal(claims)
	fmt.Fprintf(w, `{"access_token": "a", "refresh_token": %q, "id_token": %q}`,
		i.grant(session), oidctest.SignIDToken(i.key, "key", oidc.ES256, string(encoded)))
}
