package shared

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"
	"k8s.io/klog/v2"
)

const (
	// maxLoginAge ends a login that persons keep touching. It is longer than a shift.
	maxLoginAge = 16 * time.Hour
	// minRenewal is the shortest time between two requests for new tokens.
	minRenewal = time.Second
)

// login is a person who is logged in in one browser. It implements console.PersonLogin.
type login struct {
	// name is the user name that the cluster gives to the person.
	name string
	ctx  context.Context
	end  context.CancelFunc

	idleTimeout time.Duration
	idle        *time.Timer
	// token is the present ID token.
	token atomic.Pointer[string]
}

func newLogin(ctx context.Context, name, token string, idleTimeout time.Duration) *login {
	ctx, end := context.WithTimeout(ctx, maxLoginAge)
	l := &login{name: name, ctx: ctx, end: end, idleTimeout: idleTimeout, idle: time.AfterFunc(idleTimeout, end)}
	l.token.Store(&token)
	return l
}

func (l *login) Context() context.Context { return l.ctx }
func (l *login) Touch()                   { l.idle.Reset(l.idleTimeout) }
func (l *login) End()                     { l.end() }

// Token implements oauth2.TokenSource. It never waits for the provider.
func (l *login) Token() (*oauth2.Token, error) {
	return &oauth2.Token{AccessToken: *l.token.Load()}, nil
}

// run renews the tokens until the login ends. It ends the login when they expire, or when the provider has ended its session.
// Only run uses the refresh token, which may work only once.
func (l *login) run(current tokens, renew func(context.Context, tokens) (tokens, error)) {
	defer l.idle.Stop()
	defer l.end()
	expiry := time.AfterFunc(time.Until(current.expiry), l.end)
	defer expiry.Stop()
	for current.refresh != "" {
		// Renew after half of the remaining lifetime, so that a failure leaves time for further attempts.
		renewAfter := max(time.Until(current.expiry)/2, minRenewal)
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(renewAfter):
		}
		renewed, err := renew(l.ctx, current)
		switch {
		case isEnded(err):
			return
		case err != nil:
			klog.FromContext(l.ctx).Error(err, "Cannot renew a login", "person", l.name)
		default:
			current = renewed
			l.token.Store(&renewed.id)
			expiry.Reset(time.Until(current.expiry))
		}
	}
	// Without a refresh token, the login lasts at most until its ID token expires.
	<-l.ctx.Done()
}
