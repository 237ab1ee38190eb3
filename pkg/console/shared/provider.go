package shared

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Provider is an OpenID Connect provider. The console uses the code flow with PKCE.
type Provider struct {
	Issuer, ClientID string
	// SecretFile has the client secret, and is read for each token request. It is empty for a public client.
	SecretFile  string
	Scopes      []string
	RedirectURL string
	// AlwaysPrompts accepts a login without auth_time, because the provider asks for credentials each time.
	AlwaysPrompts bool

	client *http.Client
	// discovered is nil until the provider has responded once.
	discovered atomic.Pointer[oidc.Provider]
}

// Trust sets the file with the certificates of the provider's CA. Without a file, those of the system apply. Call it before first use.
func (p *Provider) Trust(caFile string) error {
	transport, err := transportWith(caFile)
	if err != nil {
		return err
	}
	transport.Proxy = http.ProxyFromEnvironment
	// Requests are rare, and a connection that has died in between would make them fail.
	transport.DisableKeepAlives = true
	p.client = &http.Client{Transport: transport, Timeout: frontend.ReadTimeout}
	return nil
}

// tokens are what the provider has issued for a person.
type tokens struct {
	// id is the token for the cluster. refresh may be empty.
	id, refresh    string
	subject, nonce string
	expiry         time.Time
	// age is the time from the person's authentication to the ID token. It is nil if the token has no auth_time.
	age *time.Duration
}

// maxAuthenticationAge is how long ago a person may have authenticated when a login begins.
const maxAuthenticationAge = time.Minute

// errPreviousSession means that the provider has not asked who logs in. Users can remove prompt=login from the address.
var errPreviousSession = errors.New("the ID token comes from an earlier authentication")

// errNoAuthTime means that the provider does not report whether it has asked who logs in.
var errNoAuthTime = errors.New("the ID token has no auth_time")

// errRefused means that the provider has responded with an error status.
var errRefused = errors.New("the provider refuses the request")

// attempt is the secret of one attempt to log in. It is the code verifier, and state and nonce are derived from it. So the console stores
// nothing for a browser that is not logged in.
type attempt string

func (a attempt) derive(purpose string) string {
	sum := sha256.Sum256([]byte(purpose + " " + string(a)))
	return hex.EncodeToString(sum[:])
}

func (a attempt) state() string { return a.derive("state") }
func (a attempt) nonce() string { return a.derive("nonce") }

// discover reads the endpoints and keys of the provider.
func (p *Provider) discover(ctx context.Context) error {
	found, err := oidc.NewProvider(oidc.ClientContext(ctx, p.client), p.Issuer)
	if err == nil {
		p.discovered.Store(found)
	}
	return err
}

func (p *Provider) config() *oauth2.Config {
	return &oauth2.Config{ClientID: p.ClientID, Scopes: p.Scopes, RedirectURL: p.RedirectURL, Endpoint: p.discovered.Load().Endpoint()}
}

// loginURL returns the page on which a person logs in. It fails if the provider does not respond now, because the error page of a browser
// has no way back.
func (p *Provider) loginURL(ctx context.Context, a attempt) (string, error) {
	if err := p.discover(ctx); err != nil {
		return "", err
	}
	// Make the provider ask for credentials. Otherwise it would reuse the session of the last person at this screen.
	askAgain := oauth2.SetAuthURLParam("prompt", "login")
	// With max_age, OpenID Connect requires auth_time in the token.
	maxAge := oauth2.SetAuthURLParam("max_age", "0")
	return p.config().AuthCodeURL(a.state(), oidc.Nonce(a.nonce()), oauth2.S256ChallengeOption(string(a)), askAgain, maxAge), nil
}

// exchange returns the tokens for the code of an attempt. It also returns the tokens that it refuses, so that the caller can revoke them.
func (p *Provider) exchange(ctx context.Context, a attempt, code string) (tokens, error) {
	issued, err := p.request(ctx, func(ctx context.Context, config *oauth2.Config) (*oauth2.Token, error) {
		return config.Exchange(ctx, code, oauth2.VerifierOption(string(a)))
	})
	switch {
	case err != nil:
		return issued, err
	case issued.nonce != a.nonce():
		return issued, errors.New("the ID token belongs to another login")
	case issued.age == nil && !p.AlwaysPrompts:
		return issued, errNoAuthTime
	case issued.age != nil && *issued.age > maxAuthenticationAge:
		return issued, errPreviousSession
	}
	return issued, nil
}

// renew returns new tokens of the same person. With an error, it returns the previous ID token and the latest refresh token.
func (p *Provider) renew(ctx context.Context, previous tokens) (tokens, error) {
	issued, err := p.request(ctx, func(ctx context.Context, config *oauth2.Config) (*oauth2.Token, error) {
		return config.TokenSource(ctx, &oauth2.Token{RefreshToken: previous.refresh}).Token()
	})
	if err == nil && issued.subject != previous.subject {
		err = errors.New("the new ID token belongs to another person")
	}
	if err != nil {
		previous.refresh = cmp.Or(issued.refresh, previous.refresh)
		return previous, err
	}
	return issued, nil
}

// revoke revokes a refresh token (RFC 7009). Keycloak then ends its session, in which it would refuse the next person at that screen.
// It does nothing if the provider has no endpoint for that, like Dex.
func (p *Provider) revoke(ctx context.Context, refresh string) error {
	var endpoints struct {
		Revocation string `json:"revocation_endpoint"`
	}
	if err := p.discovered.Load().Claims(&endpoints); err != nil || endpoints.Revocation == "" {
		return err
	}
	secret, err := p.secret()
	if err != nil {
		return err
	}
	form := url.Values{"token": {refresh}, "token_type_hint": {"refresh_token"}}
	// A provider can restrict a client to one way of sending its secret. Try both, as package oauth2 does for tokens.
	if secret != "" {
		if err := p.post(ctx, endpoints.Revocation, form, secret); !errors.Is(err, errRefused) {
			return err
		}
		form.Set("client_secret", secret)
	}
	form.Set("client_id", p.ClientID)
	return p.post(ctx, endpoints.Revocation, form, "")
}

// post sends a form to the provider. With a secret, it uses HTTP Basic authentication.
func (p *Provider) post(ctx context.Context, address string, form url.Values, secret string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if secret != "" {
		request.SetBasicAuth(url.QueryEscape(p.ClientID), url.QueryEscape(secret))
	}
	response, err := p.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		// Omit the body, which could repeat the token.
		return fmt.Errorf("%w: %s returns %s", errRefused, address, response.Status)
	}
	return nil
}

// secret returns the client secret, or "" for a public client.
func (p *Provider) secret() (string, error) {
	if p.SecretFile == "" {
		return "", nil
	}
	text, err := os.ReadFile(p.SecretFile)
	return strings.TrimSpace(string(text)), err
}

// request sends a request for tokens, and verifies the ID token. If that is invalid, it returns the error and only the refresh token.
func (p *Provider) request(ctx context.Context, send func(context.Context, *oauth2.Config) (*oauth2.Token, error)) (tokens, error) {
	// loginURL normally discovers the provider, but it may have run in another replica of the console.
	if p.discovered.Load() == nil {
		if err := p.discover(ctx); err != nil {
			return tokens{}, err
		}
	}
	secret, err := p.secret()
	if err != nil {
		return tokens{}, err
	}
	config := p.config()
	config.ClientSecret = secret
	response, err := send(oidc.ClientContext(ctx, p.client), config)
	if err != nil {
		return tokens{}, err
	}
	text, _ := response.Extra("id_token").(string)
	if text == "" {
		return tokens{refresh: response.RefreshToken}, errors.New("the response has no ID token")
	}
	id, err := p.discovered.Load().Verifier(&oidc.Config{ClientID: p.ClientID}).Verify(ctx, text)
	if err != nil {
		return tokens{refresh: response.RefreshToken}, err
	}
	issued := tokens{id: text, refresh: response.RefreshToken, subject: id.Subject, nonce: id.Nonce, expiry: id.Expiry}
	var claims struct {
		AuthTime float64 `json:"auth_time"`
	}
	if id.Claims(&claims) == nil && claims.AuthTime > 0 {
		issued.age = new(id.IssuedAt.Sub(time.Unix(int64(claims.AuthTime), 0)))
	}
	return issued, nil
}

// isEnded reports whether the provider has refused a refresh token, because its session has ended. Dex reports that as
// invalid_request, so each status 400 counts.
func isEnded(err error) bool {
	refusal, ok := errors.AsType[*oauth2.RetrieveError](err)
	return ok && (refusal.ErrorCode == "invalid_grant" || refusal.Response.StatusCode == http.StatusBadRequest)
}
