package console

import (
	"cmp"
	"context"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/console/feed"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const (
	// pingEvery is the pause between two pings.
	pingEvery = time.Second
	// lookupEvery is the time between two lookups of the user's name and the sites.
	lookupEvery = time.Minute
)

// cluster is the connection of one user to one Kubernetes cluster. It checks that the cluster responds, and keeps the user's name, sites
// and permissions up to date. All open pages of the user share it.
type cluster struct {
	frontend.Timers
	frontend.Target
	// context ends with the console.
	context context.Context
	// name is the context in the kubeconfig, and names are all of them.
	name  string
	names []string
	// refused is called if the cluster no longer accepts the user.
	refused func()
	// shared has the feeds that the user shares with other users. It is nil if the user has feeds of their own.
	shared *feed.Feeds
	// reading waits for the goroutines that check the permissions of the readers.
	reading sync.WaitGroup

	mu sync.Mutex
	// readers has the sites that a page has shown.
	readers map[string]*reader
	sites   []string
	user    string
	// outage is nil unless the last ping has failed.
	outage *view.Outage
	// delay is the time that the last response took.
	delay time.Duration
	// pingedAt is the beginning of the ping that has no result yet, or zero.
	pingedAt time.Time
}

func newCluster(ctx context.Context, timers frontend.Timers, target frontend.Target) *cluster {
	return &cluster{
		Timers: timers, Target: target, context: ctx, refused: func() {},
		readers: map[string]*reader{}, sites: []string{target.Namespace},
	}
}

// run checks the connection until the console ends.
func (c *cluster) run() {
	// A lookup that waits on a dead connection must not delay the next ping.
	var lookups sync.WaitGroup
	defer lookups.Wait()
	lookups.Go(c.repeatLookup)
	for c.context.Err() == nil {
		c.ping()
		_ = c.Pause(c.context, pingEvery)
	}
}

// repeatLookup keeps the results of lookup up to date until the console ends.
func (c *cluster) repeatLookup() {
	var last time.Time
	for c.context.Err() == nil {
		if c.Clock.Now().Sub(last) >= lookupEvery && c.connected() {
			now := c.Clock.Now()
			// If the cluster has responded, even with a refusal, wait for lookupEvery. Otherwise try again after the next pause.
			if err := c.lookup(); err == nil || frontend.Responded(err) {
				last = now
			}
		}
		_ = c.Pause(c.context, pingEvery)
	}
}

func (c *cluster) connected() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.currentOutage() == nil
}

// currentOutage returns nil while the cluster responds, even slowly. The caller has the lock.
func (c *cluster) currentOutage() *view.Outage {
	if since, silent := c.Link.SilentSince(); silent && c.outage == nil {
		return &view.Outage{Since: since.UnixMilli(), Message: snapshot.ExplainError(context.DeadlineExceeded)}
	}
	return c.outage
}

// roundTrip returns the last response time, or the age of the unanswered ping if that is longer.
func (c *cluster) roundTrip() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pingedAt.IsZero() {
		return c.delay
	}
	return max(c.delay, c.Clock.Since(c.pingedAt))
}

// ping sends one request to the fieldplane server, and begins or ends the outage that pages show.
func (c *cluster) ping() {
	began := c.Clock.Now()
	c.mu.Lock()
	c.pingedAt = began
	c.mu.Unlock()
	err := c.Live.Ping(c.context)
	if c.context.Err() != nil {
		return
	}
	if apierrors.IsUnauthorized(err) {
		// Confirm the 401 with a request that the kube-apiserver handles itself. The ping is passed on to the fieldplane server, which also
		// returns 401 if it rejects the credentials of the kube-apiserver.
		if _, err := c.Live.UserName(c.context); apierrors.IsUnauthorized(err) {
			c.refused()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pingedAt = time.Time{}
	switch {
	// Forbidden is not an outage, because the cluster has responded and knows the user.
	case err == nil || apierrors.IsForbidden(err):
		c.outage = nil
		c.delay = c.Clock.Now().Sub(began)
	case c.outage == nil:
		c.outage = &view.Outage{Since: began.UnixMilli(), Message: snapshot.ExplainError(err)}
	}
}

// lookup reads the name of the user and the names of the sites. Without a response, it keeps the last ones.
func (c *cluster) lookup() error {
	user, userErr := c.Live.UserName(c.context)
	if userErr == nil {
		// Do not wait for the sites, which need many requests.
		c.mu.Lock()
		c.user = user
		c.mu.Unlock()
	}
	sites, err := feed.SiteNames(c.context, feed.KindsOf(c.Client, metav1.NamespaceAll), c.Namespace)
	if err == nil {
		c.mu.Lock()
		c.sites = sites
		c.mu.Unlock()
	}
	return cmp.Or(userErr, err)
}

// frame returns the Frame for a snapshot of a site. Even if the cluster responds to pings, the Frame has an Outage while the objects of the
// snapshot are out of date.
func (c *cluster) frame(s *snapshot.Site, annunciation view.Annunciation) view.Frame {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := view.Frame{
		Site: s.Namespace, Sites: c.sites, User: c.user, Cluster: c.name, Clusters: c.names, Ready: s.Synced, Denied: s.Denied,
		Outage: c.currentOutage(), Annunciation: annunciation, AlarmsProblem: s.AlarmsProblem,
	}
	f.Empty = len(s.Denied)+len(s.Units)+len(s.Modules)+len(s.Machines)+len(s.TalosClusters)+len(s.Alarms) == 0
	outOfDate := !s.LostAt.IsZero() && s.LostReason != ""
	if f.Outage == nil && outOfDate {
		f.Outage = &view.Outage{Since: s.LostAt.UnixMilli(), Message: frontend.Clean(s.LostReason)}
	}
	return f
}

type reader struct {
	*feed.Reader
	// stop makes the reader leave its feed.
	stop context.CancelFunc
}

// follow returns the user's reader of a site, and creates it on the first call. The reader provides the part of the site's feed that this
// user may read. It lasts until the cluster's context ends, or until forget is called.
func (c *cluster) follow(namespace string) *reader {
	return c.followKinds(namespace, feed.KindsOf(c.Client, namespace))
}

// followKinds is follow for the given kinds of objects. With no kinds, the reader has only the permissions of the user.
func (c *cluster) followKinds(namespace string, kinds []feed.Kind) *reader {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.readers[namespace]; r != nil {
		return r
	}
	ctx, stop := context.WithCancel(c.context)
	all := c.shared
	if all == nil {
		all = &feed.Feeds{} // The local console shares no feed.
	}
	r := &reader{all.Join(namespace, kinds, c.Timers), stop}
	c.readers[namespace] = r
	c.reading.Go(func() {
		defer all.Leave(r.Reader)
		r.CheckAccess(ctx, c.Live, c.shared == nil)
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
