package shared

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const testAttempt = attempt("attempt")

// noAuthTime is the age of tokens that lack the claim.
const noAuthTime = -time.Hour

// issuer is a provider that issues tokens for any code.
type issuer struct {
	mu     sync.Mutex
	secret string
	// age is the time since the authentication.
	age time.Duration
}

func (i *issuer) set(secret string, age time.Duration) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.secret = secret
	i.age = age
}

func startIssuer(t *testing.T) (*issuer, *Provider) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	discovery := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "key", Algorithm: oidc.RS256}}}
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	discovery.SetIssuer(server.URL)
	mux.Handle("/", discovery)
	i := &issuer{}
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		i.mu.Lock()
		defer i.mu.Unlock()
		if _, secret, found := r.BasicAuth(); !found || secret != i.secret {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		now := time.Now()
		claims := map[string]any{
			"iss": server.URL, "aud": "console", "sub": "alice", "nonce": testAttempt.nonce(),
			"iat": now.Unix(), "exp": now.Add(time.Hour).Unix(),
		}
		if i.age != noAuthTime {
			claims["auth_time"] = now.Add(-i.age).Unix()
		}
		encoded, _ := json.Marshal(claims)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token": "a", "refresh_token": "r", "id_token": %q}`,
			oidctest.SignIDToken(key, "key", oidc.RS256, string(encoded)))
	})
	return i, &Provider{Issuer: server.URL, ClientID: "console", client: server.Client()}
}

// Req: U-06
func TestLoginNeedsProofOfAPrompt(t *testing.T) {
	issuer, p := startIssuer(t)
	address, err := p.loginURL(t.Context(), testAttempt)
	require.NoError(t, err)
	parsed, err := url.Parse(address)
	require.NoError(t, err)
	assert.Equal(t, "login", parsed.Query().Get("prompt"))
	assert.Equal(t, "0", parsed.Query().Get("max_age"))

	for _, test := range []struct {
		age           time.Duration
		alwaysPrompts bool
		want          error
	}{
		{0, false, nil},
		{0, true, nil},
		{time.Hour, false, errPreviousSession},
		{time.Hour, true, errPreviousSession},
		{noAuthTime, false, errNoAuthTime},
		{noAuthTime, true, nil},
	} {
		issuer.set("", test.age)
		p.AlwaysPrompts = test.alwaysPrompts
		_, err := p.exchange(t.Context(), testAttempt, "code")
		assert.ErrorIs(t, err, test.want, "%+v", test)
		_, err = p.renew(t.Context(), tokens{subject: "alice", refresh: "r"})
		assert.NoError(t, err, "a renewal needs no prompt: %+v", test)
	}
}

// Req: U-06
func TestRefusedLoginNamesTheWayOut(t *testing.T) {
	issuer, p := startIssuer(t)
	issuer.set("", noAuthTime)
	request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/callback?code=c&state="+testAttempt.state(), nil)
	request.Header.Set("Cookie", attemptCookie+"="+string(testAttempt))
	response := httptest.NewRecorder()
	NewServer(Options{Provider: p}).serveCallback(response, request)
	assert.Equal(t, http.StatusForbidden, response.Code)
	assert.Contains(t, response.Body.String(), "--oidc-always-prompts")
	assert.Contains(t, response.Body.String(), "console.oidc.alwaysPrompts")
	assert.NotContains(t, fmt.Sprint(response.Header()), loginCookie)
}

// Req: U-06
func TestRotatedClientSecretIsUsed(t *testing.T) {
	issuer, p := startIssuer(t)
	p.SecretFile = filepath.Join(t.TempDir(), "client-secret")
	for _, secret := range []string{"first", "second"} {
		issuer.set(secret, 0)
		_, err := p.renew(t.Context(), tokens{subject: "alice", refresh: "r"})
		require.Error(t, err)
		assert.False(t, isEnded(err), "logins last until the file is updated")

		require.NoError(t, os.WriteFile(p.SecretFile, []byte(secret+"\n"), 0o600))
		issued, err := p.exchange(t.Context(), testAttempt, "code")
		require.NoError(t, err)
		_, err = p.renew(t.Context(), issued)
		require.NoError(t, err)
	}
}
