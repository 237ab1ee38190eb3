package shared

import (
	"net/url"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const testAttempt = attempt("attempt")

func exchangeAsAlice(t *testing.T, i *issuer, p *Provider) (tokens, error) {
	code, err := i.enter("alice", testAttempt.nonce())
	require.NoError(t, err)
	return p.exchange(t.Context(), testAttempt, code)
}

// Req: U-06
func TestLoginNeedsProofOfAPrompt(t *testing.T) {
	issuer, p := startIssuer(t, habits{})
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
		issuer.locked(func() { issuer.age = test.age })
		p.AlwaysPrompts = test.alwaysPrompts
		issued, err := exchangeAsAlice(t, issuer, p)
		assert.ErrorIs(t, err, test.want, "%+v", test)
		_, err = p.renew(t.Context(), issued)
		assert.NoError(t, err, "a renewal needs no prompt: %+v", test)
	}
}

// Req: U-06
func TestRotatedClientSecretIsUsed(t *testing.T) {
	issuer, p := startIssuer(t, providers["strict"])
	issued, err := exchangeAsAlice(t, issuer, p)
	require.NoError(t, err)
	issuer.locked(func() { issuer.secret = "second" })
	issued, err = p.renew(t.Context(), issued)
	require.Error(t, err)
	assert.False(t, isEnded(err), "logins last until the file is updated")
	require.ErrorIs(t, p.revoke(t.Context(), issued.refresh), errRefused)

	require.NoError(t, os.WriteFile(p.SecretFile, []byte("second\n"), 0o600))
	issued, err = p.renew(t.Context(), issued)
	require.NoError(t, err)
	assert.NoError(t, p.revoke(t.Context(), issued.refresh))
}

// Req: U-06
func TestFailedRenewalKeepsTheRotatedToken(t *testing.T) {
	issuer, p := startIssuer(t, providers["strict"])
	first, err := exchangeAsAlice(t, issuer, p)
	require.NoError(t, err)
	// Forget the keys, so that the provider rotates the token, and the console cannot verify the response.
	require.NoError(t, p.discover(t.Context()))
	issuer.locked(func() { issuer.failing = "/keys" })
	kept, err := p.renew(t.Context(), first)
	require.Error(t, err)
	assert.Equal(t, first.id, kept.id)

	issuer.locked(func() { issuer.failing = "" })
	_, err = p.renew(t.Context(), kept)
	assert.NoError(t, err)
}
