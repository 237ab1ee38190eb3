package feed

import (
	"context"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const (
	// accessEvery is the time between two lookups of the user's permissions in a site.
	accessEvery = 10 * time.Second
	// accessLease is how long the shared console trusts the last successful lookup. If a lookup fails after that time, the page gets no
	// further changes.
	accessLease = 15 * time.Second
	// renewalTimeout limits a lookup while the last one is trusted, so that a revoked user loses a page although the lookup hangs.
	renewalTimeout = 20 * time.Second
)

// CheckAccess keeps the permissions of a reader up to date until the context ends. What it checks depends on the type of console.
//
// The local console of the kubectl plugin fills its feed with the credentials of its only user. The API server therefore enforces what
// that user may read, and the permissions only decide which buttons the page has.
//
// The shared console of a control room has one feed for all users of a site. That feed may have objects that this user must not see, so
// the console itself must check each kind.
func (r *Reader) CheckAccess(ctx context.Context, live frontend.Live, local bool) {
	var assumedReadable []string
	var kindsToCheck []Kind
	if local {
		for _, kind := range r.kinds {
			assumedReadable = append(assumedReadable, kind.resource)
		}
	} else {
		kindsToCheck = r.kinds
	}
	var confirmedAt time.Time
	// trusted is true while the page of a shared console gets changes.
	trusted := false
	for ctx.Err() == nil {
		began := r.feed.Clock.Now()
		lookup, cancel := ctx, func() {}
		if trusted {
			lookup, cancel = context.WithTimeout(ctx, renewalTimeout)
		}
		user, err := readAccess(lookup, live, r.feed.namespace, kindsToCheck)
		cancel()
		unconfirmed := apierrors.IsUnauthorized(err) || r.feed.Clock.Since(confirmedAt) > accessLease
		// Retry soon after an error: without permissions, the page has no button for HOLD.
		pause := RetryEvery
		switch {
		case err == nil:
			r.feed.delay.Store(int64(min(r.feed.Clock.Since(began), accessEvery)))
			user.Readable = append(user.Readable, assumedReadable...)
			r.permit(user)
			confirmedAt = began
			trusted = !local
			pause = accessEvery
		case local && confirmedAt.IsZero():
			// No lookup has succeeded yet. Show the plant anyway, without buttons.
			r.permit(access.User{Readable: assumedReadable})
		case !local && unconfirmed:
			// The user may have lost access, so stop showing changes from the shared feed.
			r.freeze(err)
			trusted = false
		}
		_ = r.feed.Pause(ctx, pause)
	}
}

// readAccess finds out which actions the user may take in a namespace, and which of the given kinds the user may read.
//
// Normally one request returns all of the user's rules. But some authorizers, such as webhooks, cannot list their rules, and the answer is
// then marked as Incomplete. In that case, readAccess also asks the cluster about single permissions.
func readAccess(ctx context.Context, live frontend.Live, namespace string, kinds []Kind) (access.User, error) {
	rules, err := live.Rules(ctx, namespace)
	if err != nil {
		return access.User{}, err
	}
	user := access.User{Permissions: access.PermissionsOf(rules.ResourceRules)}
	needed := slices.Collect(maps.Keys(user.Permissions))
	for _, kind := range kinds {
		needed = append(needed, kind.permission("list"), kind.permission("watch"))
	}
	// Ask for all permissions at once, because each response may take seconds.
	allowed := make([]bool, len(needed))
	var requests errgroup.Group
	for i, perm := range needed {
		if !rules.Incomplete {
			allowed[i] = access.GrantOf(rules.ResourceRules, perm).All
			continue
		}
		requests.Go(func() (err error) {
			allowed[i], err = live.Allowed(ctx, authorizationv1.ResourceAttributes{
				Namespace: namespace, Group: perm.Group, Verb: perm.Verb, Resource: perm.Resource, Subresource: perm.Subresource,
			})
			return err
		})
	}
	if err := requests.Wait(); err != nil {
		return access.User{}, err
	}
	allowedOnAll := func(perm access.Permission) bool { return allowed[slices.Index(needed, perm)] }
	// For actions, accept what the rules allow even if they are incomplete. At worst, the page shows a button that the server refuses.
	for perm, granted := range user.Permissions {
		granted.All = granted.All || allowedOnAll(perm)
		user.Permissions[perm] = granted
	}
	// For reading, rely only on allowedOnAll, because a webhook may refuse what incomplete rules allow. Pages read from the console's
	// cache, so the server has no later chance to refuse.
	for _, kind := range kinds {
		if allowedOnAll(kind.permission("list")) && allowedOnAll(kind.permission("watch")) {
			user.Readable = append(user.Readable, kind.resource)
		} else {
			user.Unreadable = append(user.Unreadable, kind.resource)
		}
	}
	return user, nil
}

func (k Kind) permission(verb string) access.Permission {
	return access.Permission{Group: k.group, Verb: verb, Resource: k.resource}
}
