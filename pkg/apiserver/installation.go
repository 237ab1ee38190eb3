package apiserver

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/endpoints/handlers/responsewriters"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// InstallationRecord is the name of the ConfigMap that contains the id of the installation. It is in the server's own namespace.
	InstallationRecord = "fieldplane-installation"

	recordID       = "id"
	recordRevision = "revision"

	// recordPeriod is the time between two comparisons. Each updates the revision in the store and in the record, if objects have changed.
	recordPeriod = time.Minute
	// racePause is the delay before the server tries again after another server was faster.
	racePause = 100 * time.Millisecond
	// refusedPause is the delay before the next comparison after the store was refused.
	refusedPause = 5 * time.Second
	// installationTimeout limits the time of one comparison.
	installationTimeout = 30 * time.Second
)

// errNotRecognized is the problem until the first comparison.
var errNotRecognized = errors.New("the server has not compared its store with the host cluster yet")

// refusedError means that the store does not belong to the host cluster.
type refusedError string

func (e refusedError) Error() string { return string(e) }

// StoreIdentity reads and writes the id of the installation in the store.
type StoreIdentity interface {
	Summary(context.Context) (etcd.Summary, error)
	SetIdentity(context.Context, etcd.Summary, etcd.Identity, *etcd.Mark) (revision int64, err error)
}

// InstallationSettings are the dependencies of an Installation. All except Replace are required.
type InstallationSettings struct {
	Store StoreIdentity
	Host  kubernetes.Interface
	// Namespace is the server's own namespace.
	Namespace string
	// Replace contains the ids of lost installations that this one may replace.
	Replace []string
	// Fail ends the server with an error.
	Fail  func(error)
	Clock clock.Clock
	NewID func() string
}

// Installation checks that the store belongs to the host cluster. The check is needed because a volume can be lost or mixed up. An empty
// store looks like a plant in which all objects were deleted, so the controllers would remove the pods that supervise the real plant.
//
// Each installation of fieldplane has a random id, which is kept in two places: in the store, and in a ConfigMap of the host cluster. That
// ConfigMap is called the record. The store is recognized when a comparison with the record has accepted it. Until then, the server is not
// ready, its API returns 503, and no controller runs.
type Installation struct {
	InstallationSettings
	// recognized is closed after the store is recognized.
	recognized chan struct{}
	// compareNow triggers an immediate comparison.
	compareNow chan struct{}
	// objectsChanged is set by the informers when an API object changes. The next comparison clears it and updates the record.
	objectsChanged atomic.Bool

	mu sync.Mutex
	// id is empty until the store is recognized.
	id string
	// problem is nil while the store is recognized, otherwise the reason.
	problem error
}

// NewInstallation returns an Installation that is not recognized yet.
func NewInstallation(settings InstallationSettings) *Installation {
	return &Installation{
		InstallationSettings: settings, recognized: make(chan struct{}), compareNow: make(chan struct{}, 1), problem: errNotRecognized,
	}
}

// Recognized returns a channel that is closed after the store is recognized.
func (i *Installation) Recognized() <-chan struct{} { return i.recognized }

// Problem returns nil while the store is recognized, otherwise the reason.
func (i *Installation) Problem() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.problem
}

// Run waits until the store is recognized and calls serve. It updates the record until ctx ends and serve has returned.
func (i *Installation) Run(ctx context.Context, serve func(context.Context)) {
	if !i.recognize(ctx) {
		return
	}
	var background sync.WaitGroup
	background.Go(func() { i.comparePeriodically(ctx) })
	serve(ctx)
	background.Wait()
}

// recognize repeats the comparison until the store is recognized. It returns false if ctx ends first.
func (i *Installation) recognize(ctx context.Context) bool {
	var reported time.Time
	for ctx.Err() == nil {
		previous := i.Problem()
		err := i.compare(ctx, atStart)
		if err == nil {
			close(i.recognized)
			return true
		}
		if lostRace(err) {
			wakeup.Wait(ctx, i.Clock, racePause, nil)
			continue
		}
		// Log a new problem at once, and repeat an unchanged one only after recordPeriod.
		if err.Error() != previous.Error() || i.Clock.Since(reported) >= recordPeriod {
			klog.ErrorS(err, "Not ready: the controllers do not start, and the server does not change the host cluster")
			reported = i.Clock.Now()
		}
		pause := restartPause
		if errors.As(err, new(refusedError)) {
			pause = refusedPause
		}
		wakeup.Wait(ctx, i.Clock, pause, nil)
	}
	return false
}

// lostRace reports whether another server has written the identity or the record first.
func lostRace(err error) bool {
	lostRecord := apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err)
	return lostRecord || errors.Is(err, etcd.ErrIdentityChanged)
}

// comparePeriodically repeats the comparison while the server runs, which also keeps the record up to date. If the store no longer belongs
// to the host cluster, it ends the server, because the caches still show the previous store.
func (i *Installation) comparePeriodically(ctx context.Context) {
	for {
		select {
		case <-i.Clock.After(recordPeriod):
		case <-i.compareNow:
		case <-ctx.Done():
			return
		}
		err := i.compare(ctx, whileRunning)
		if errors.As(err, new(refusedError)) {
			i.Fail(err)
			return
		}
		expected := lostRace(err) || ctx.Err() != nil
		if err != nil && !expected {
			klog.ErrorS(err, "Cannot update the record of the installation", "configMap", klog.KRef(i.Namespace, InstallationRecord))
		}
	}
}

func (i *Installation) cachedID() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id
}

// ID returns the id of the installation, after checking that the store still has this id. Call it before each change in the host cluster
// that depends on the contents of the store. If the id differs, ID also requests an immediate comparison, which ends the server.
func (i *Installation) ID(ctx context.Context) (string, error) {
	store, err := i.Store.Summary(ctx)
	if err != nil {
		return "", err
	}
	if id := i.cachedID(); id == "" || store.Identity.ID != id {
		wakeup.Send(i.compareNow)
		return "", fmt.Errorf("the store no longer belongs to installation %s: the host cluster is not changed", id)
	}
	return i.cachedID(), nil
}

// selectOwn returns list options for the objects that have this label and belong to the installation. The id is read at each request,
// because the informers are created before the id is known.
func (i *Installation) selectOwn(label string) func(*metav1.ListOptions) {
	return func(options *metav1.ListOptions) {
		options.LabelSelector = label + "," + podspec.InstallationLabel + "=" + i.cachedID()
	}
}

// guard returns 503 for API requests while the store is not recognized. An empty list from the wrong store would mislead users and make
// the garbage collector of the host cluster delete the runtimes of all Units. The server's own informers may read.
func (i *Installation) guard(handler http.Handler, codecs runtime.NegotiatedSerializer) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		problem := i.Problem()
		outsideAPI := r.URL.Path != "/apis" && !strings.HasPrefix(r.URL.Path, "/apis/")
		if problem == nil || outsideAPI {
			handler.ServeHTTP(w, r)
			return
		}
		if isLoopback(r) {
			handler.ServeHTTP(w, r)
			return
		}
		responsewriters.ErrorNegotiated(apierrors.NewServiceUnavailable(problem.Error()), codecs, schema.GroupVersion{}, w, r)
	})
}
