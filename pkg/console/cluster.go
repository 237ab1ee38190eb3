package console

import (
	"cmp"
	"context"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const (
	// pingEvery and pingTimeout decide how soon the page shows that the cluster does not respond.
	pingEvery   = time.Second
	pingTimeout = 3 * time.Second
	// lookupEvery is the time between two lookups of the user's name and the sites.
	lookupEvery = time.Minute
)

// Outage is the time since when the page may be out of date, and the reason.
type Outage struct {
	Since   int64  `json:"since"`
	Message string `json:"message"`
}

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
	shared *feeds
	// reading waits for the goroutines that check the permissions of the readers.
	reading sync.WaitGroup

	mu sync.Mutex
	// readers has the sites that a page has shown.
	readers map[string]*reader
	sites   []string
	user    string
	// outage is nil while the cluster responds.
	outage *Outage
	// delay is the time that the last response took.
	delay time.Duration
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
	return c.outage == nil
}

func (c *cluster) roundTrip() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.delay
}

// ping sends one request to the fieldplane server, and begins or ends the outage that pages show.
func (c *cluster) ping() {
	ctx, cancel := context.WithTimeout(c.context, pingTimeout)
	defer cancel()
	began := c.Clock.Now()
	err := c.Live.Ping(ctx)
	if c.context.Err() != nil {
		return
	}
	if err != nil && !frontend.Responded(err) {
		// Close the connections, so that the watches reconnect. On a dead connection, they would be silent for up to a minute.
		c.Live.Disconnect()
	}
	if apierrors.IsUnauthorized(err) {
		// Confirm the 401 with a request that the kube-apiserver handles itself. The ping is passed on to the fieldplane server, which also
		// returns 401 if it rejects the credentials of the kube-apiserver.
		if _, err := c.Live.UserName(ctx); apierrors.IsUnauthorized(err) {
			c.refused()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	// Forbidden is not an outage, because the cluster has responded and knows the user.
	case err == nil || apierrors.IsForbidden(err):
		c.outage = nil
		c.delay = c.Clock.Now().Sub(began)
	case c.outage == nil:
		c.outage = &Outage{Since: began.UnixMilli(), Message: explainError(err)}
	}
}

// lookup reads the name of the user and the names of the sites. Without a response, it keeps the last ones.
func (c *cluster) lookup() error {
	ctx, cancel := context.WithTimeout(c.context, frontend.ReadTimeout)
	defer cancel()
	user, userErr := c.Live.UserName(ctx)
	sites, sitesErr := siteNames(ctx, kindsOf(c.Client, metav1.NamespaceAll), c.Namespace)
	c.mu.Lock()
	defer c.mu.Unlock()
	if userErr == nil {
		c.user = user
	}
	if sitesErr == nil {
		c.sites = sites
	}
	return cmp.Or(userErr, sitesErr)
}

// Frame is what every page shows.
type Frame struct {
	Site  string   `json:"site"`
	Sites []string `json:"sites"`
	User  string   `json:"user"`
	// Account is set in the shared console.
	Account *Account `json:"account,omitempty"`
	// Cluster is the context of the kubeconfig, and Clusters are all of them.
	Cluster  string   `json:"cluster,omitempty"`
	Clusters []string `json:"clusters,omitempty"`
	// Ready is false until the objects were read once.
	Ready        bool `json:"ready"`
	Annunciation `tstype:",extends"`
	Abnormal     AbnormalUnits `json:"abnormal"`
	// AlarmsProblem is the reason if the alarms are not known, or may be out of date.
	AlarmsProblem string `json:"alarmsProblem,omitempty"`
	// Denied has the kinds that the user may not read.
	Denied []string `json:"denied,omitempty"`
	Outage *Outage  `json:"outage,omitempty"`
}

// frame returns the Frame for a snapshot of a site. Even if the cluster responds to pings, the Frame has an Outage while the objects of the
// snapshot are out of date.
func (c *cluster) frame(s *snapshot, annunciation Annunciation) Frame {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := Frame{
		Site: s.site, Sites: c.sites, User: c.user, Cluster: c.name, Clusters: c.names, Ready: s.synced, Denied: s.denied, Outage: c.outage,
		Annunciation: annunciation, AlarmsProblem: s.alarmsProblem,
	}
	outOfDate := !s.lostAt.IsZero() && s.lostReason != ""
	if f.Outage == nil && outOfDate {
		f.Outage = &Outage{Since: s.lostAt.UnixMilli(), Message: frontend.Clean(s.lostReason)}
	}
	return f
}
