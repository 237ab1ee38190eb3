package console

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const (
	// accessEvery is the time between two lookups of the user's permissions in a site.
	accessEvery = 10 * time.Second
	// accessLease is how long the shared console trusts the last successful lookup. If a lookup fails after that time, the page gets no
	// further changes.
	accessLease = 15 * time.Second
)

// follow returns the user's reader of a site, and creates it on the first call. The reader provides the part of the site's feed that this
// user may read. It lasts until the cluster's context ends, or until forget is called.
func (c *cluster) follow(namespace string) *reader {
	return c.followKinds(namespace, kindsOf(c.Client, namespace))
}

// followKinds is follow for the given kinds of objects. With no kinds, the reader has only the permissions of the user.
func (c *cluster) followKinds(namespace string, kinds []kind) *reader {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.readers[namespace]; r != nil {
		return r
	}
	ctx, stop := context.WithCancel(c.context)
	all := c.shared
	if all == nil {
		all = &feeds{} // The local console shares no feed.
	}
	r := all.join(namespace, kinds, c.Timers)
	r.stop = stop
	c.readers[namespace] = r
	c.reading.Go(func() {
		defer all.leave(r)
		c.checkAccess(ctx, r)
	})
	return r
}

// forget ends the reader of a site, if it has one.
func (c *cluster) forget(namespace string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.readers[namespace]; r != nil {
		r.stop()
		delete(c.readers, namespace)
	}
}

// checkAccess keeps the permissions of a reader up to date until the context ends. What it checks depends on the type of console.
//
// The local console of the kubectl plugin fills its feed with the credentials of its only user. The API server therefore enforces what
// that user may read, and the permissions only decide which buttons the page has.
//
// The shared console of a control room has one feed for all users of a site. That feed may have objects that this user must not see, so
// the console itself must check each kind.
func (c *cluster) checkAccess(ctx context.Context, r *reader) {
	local := c.shared == nil
	var assumedReadable []string
	var kindsToCheck []kind
	if local {
		for _, kind := range r.kinds {
			assumedReadable = append(assumedReadable, kind.resource)
		}
	} else {
		kindsToCheck = r.kinds
	}
	var confirmedAt time.Time
	for ctx.Err() == nil {
		began := c.Clock.Now()
		lookup, cancel := context.WithTimeout(ctx, frontend.ReadTimeout)
		user, err := readAccess(lookup, c.Live, r.feed.namespace, kindsToCheck)
		cancel()
		unconfirmed := apierrors.IsUnauthorized(err) || c.Clock.Since(confirmedAt) > accessLease
		// Retry soon after an error: without permissions, the page has no button for HOLD.
		pause := retryEvery
		switch {
		case err == nil:
			user.readable = append(user.readable, assumedReadable...)
			r.permit(user)
			confirmedAt = began
			pause = accessEvery
		case local && confirmedAt.IsZero():
			// No lookup has succeeded yet. Show the plant anyway, without buttons.
			r.permit(access{readable: assumedReadable})
		case !local && unconfirmed:
			// The user may have lost access, so stop showing changes from the shared feed.
			r.freeze(err)
		}
		_ = c.Pause(ctx, pause)
	}
}
