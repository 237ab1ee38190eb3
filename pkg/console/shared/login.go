package shared

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// maxLoginAge ends a login that persons keep touching. It is longer than a shift.
	maxLoginAge = 16 * time.Hour
	// minRenewal is the shortest time between two requests for new tokens.
	minRenewal = time.Second
	// maxRevocationPause limits the doubling pauses between attempts to revoke a token. So the attempts end after about an hour.
	maxRevocationPause = time.Hour
	// releaseTimeout is how long the next login in a browser, and the shutdown, wait for a revocation.
	releaseTimeout = 10 * time.Second
)

// login is a person who is logged in in one browser. It implements console.PersonLogin.
//
// A login is active until ctx ends. Pages never wait for what follows: the login revokes its refresh token, and then closes finished.
type login struct {
	// name is the user name that the cluster gives to the person.
	name string
	ctx  context.Context
	end  context.CancelFunc
	// release ends the login, and makes the next attempt to revoke its token the last one. retained ends with that call.
	release  context.CancelFunc
	retained context.Context
	finished chan struct{}

	idleTimeout time.Duration
	idle        *time.Timer
	// token is the present ID token.
	token atomic.Pointer[string]
}

func newLogin(ctx context.Context, name, token string, idleTimeout time.Duration) *login {
	l := &login{name: name, idleTimeout: idleTimeout, finished: make(chan struct{})}
	l.retained, l.release = context.WithCancel(ctx)
	l.ctx, l.end = context.WithTimeout(l.retained, maxLoginAge)
	l.idle = time.AfterFunc(idleTimeout, l.end)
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

// run is the whole life of a login. Only run uses the refresh token, which may work only once. So it revokes the latest one.
func (l *login) run(issued tokens, provider *Provider) {
	defer close(l.finished)
	defer l.release()
	last := l.keepRenewed(issued, provider.renew)
	klog.FromContext(l.ctx).Info("A login has ended", "person", l.name)
	if last.refresh != "" {
		l.revoke(last.refresh, provider)
	}
}

// keepRenewed renews the tokens until the login ends, and returns the last ones. It ends the login when they expire, or when the provider
// has ended its session.
func (l *login) keepRenewed(current tokens, renew func(context.Context, tokens) (tokens, error)) tokens {
	defer l.idle.Stop()
	defer l.end()
	expiry := time.AfterFunc(time.Until(current.expiry), l.end)
	defer expiry.Stop()
	for current.refresh != "" {
		// Renew after half of the remaining lifetime, so that a failure leaves time for further attempts.
		renewAfter := max(time.Until(current.expiry)/2, minRenewal)
		if !wakeup.Sleep(l.ctx, renewAfter) {
			return current
		}
		// Finish the request even if the login ends, because the response can have a new refresh token.
		renewed, err := renew(context.WithoutCancel(l.ctx), current)
		current = renewed
		switch {
		case isEnded(err):
			return current
		case err != nil:
			klog.FromContext(l.ctx).Error(err, "Cannot renew a login", "person", l.name)
		default:
			l.token.Store(&renewed.id)
			expiry.Reset(time.Until(current.expiry))
		}
	}
	// Without a refresh token, the login lasts at most until its ID token expires.
	<-l.ctx.Done()
	return current
}

// revoke revokes the refresh token of a login that has ended, and retries after failures.
func (l *login) revoke(refresh string, provider *Provider) {
	for pause := time.Second; ; pause *= 2 {
		isLast := l.retained.Err() != nil || pause > maxRevocationPause
		err := provider.revoke(context.WithoutCancel(l.ctx), refresh)
		if err == nil {
			return
		}
		klog.FromContext(l.ctx).Error(err, "Cannot revoke the refresh token of a login", "person", l.name, "retry", !isLast)
		if isLast {
			return
		}
		wakeup.Sleep(l.retained, pause)
	}
}

// releaseAll releases logins, and waits at most releaseTimeout until they have finished.
func releaseAll(ctx context.Context, logins ...*login) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	for _, l := range logins {
		l.release()
	}
	for _, l := range logins {
		select {
		case <-l.finished:
		case <-ctx.Done():
		}
	}
}
