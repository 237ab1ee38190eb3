package apiserver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/endpoints/handlers/responsewriters"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/workqueue"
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
	// claimWorkers is the number of pods and ConfigMaps that are labelled in parallel.
	claimWorkers = 16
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

// Installation checks that the store belongs to the host cluster before the server uses it.
//
// An installation has a random id. The id is in the store, and in the host cluster in a ConfigMap, the record, together with a revision of
// the store. The server recognizes the store if both match: see matchStore.
//
// An empty or old store looks like a plant in which all objects were deleted. Until the store is recognized, the server is not ready,
// its API returns 503, and no controller runs.
type Installation struct {
	InstallationSettings
	// recognized is closed after the store is recognized.
	recognized chan struct{}
	// compareNow triggers an immediate comparison.
	compareNow chan struct{}
	// objectsChanged is true if objects were stored after the last revision of the record.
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
	background.Go(func() { i.keepRecord(ctx) })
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
			i.pause(ctx, racePause)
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
		i.pause(ctx, pause)
	}
	return false
}

func (i *Installation) pause(ctx context.Context, pause time.Duration) {
	select {
	case <-i.Clock.After(pause):
	case <-ctx.Done():
	}
}

// lostRace reports whether another server has written the identity or the record first.
func lostRace(err error) bool {
	lostRecord := apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err)
	return lostRecord || errors.Is(err, etcd.ErrIdentityChanged)
}

// keepRecord updates the record periodically. If the store no longer belongs to the host cluster, it ends the server, because the caches
// are invalid. The next start refuses the store.
func (i *Installation) keepRecord(ctx context.Context) {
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

// serverPhase is the moment of a comparison.
type serverPhase int

const (
	atStart serverPhase = iota
	whileRunning
)

// compare compares the store with the host cluster and updates the id and revision in both. Only at the start does it also check pods and
// replace lost installations.
func (i *Installation) compare(ctx context.Context, phase serverPhase) (err error) {
	start := phase == atStart
	ctx, cancel := context.WithTimeout(ctx, installationTimeout)
	defer cancel()
	defer func() {
		// After the start, only a refusal of the store makes the server unready. Other errors, such as an unreachable host cluster, do
		// not.
		if start || errors.As(err, new(refusedError)) {
			i.mu.Lock()
			defer i.mu.Unlock()
			i.problem = err
		}
	}()

	current, configMap, err := i.readEvidence(ctx, phase)
	if err != nil {
		return err
	}
	result := matchStore(current)
	if result.refusal != "" {
		return refusedError(result.refusal)
	}
	identity := result.identity
	if !start && identity.ID != i.cachedID() {
		return refusedError(fmt.Sprintf("the store belonged to installation %s, but now belongs to %q", i.cachedID(), identity.ID))
	}
	if identity.ID == "" {
		identity.ID = i.NewID()
	}
	var mark *etcd.Mark
	needsRestoreMark := current.store.HasObjects && !current.store.Restored
	if result.replaces && needsRestoreMark {
		// Mark the store as restored, because its objects may be outdated like those of a snapshot. The server then first holds all
		// active Units.
		mark = &etcd.Mark{ID: i.NewID(), RestoredAt: i.Clock.Now().UTC()}
	}
	identityChanges := identity.ID != current.store.Identity.ID || result.replaces
	revision, err := i.advance(ctx, current.store, identity, mark, start)
	switch {
	case err == nil && identityChanges:
		klog.InfoS("The store has a new identity", "installation", identity.ID, "replaces", identity.Replaced, "new",
			!current.store.HasObjects)
	case err == nil:
		// The store keeps its identity.
	case identityChanges || lostRace(err):
		// Do not write the record, because it could name an identity that the store does not have.
		return err
	default:
		// Only the revision could not be written, for example because the store is full. It is still the right store, so continue with
		// its previous revision.
		klog.ErrorS(err, "Cannot update the revision in the record of the installation")
		revision = current.store.Revision
	}
	if err := i.writeRecord(ctx, configMap, installationRecord{identity.ID, revision}); err != nil {
		return err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.id = identity.ID
	return nil
}

// readEvidence reads what the host cluster and the store know about the installation. It also returns the ConfigMap of the record, or nil
// if that does not exist.
func (i *Installation) readEvidence(ctx context.Context, phase serverPhase) (evidence, *corev1.ConfigMap, error) {
	var current evidence
	// Read the record before the store, so that its revision cannot be newer than that of the right store.
	configMap, err := i.Host.CoreV1().ConfigMaps(i.Namespace).Get(ctx, InstallationRecord, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		configMap = nil
	case err != nil:
		return evidence{}, nil, fmt.Errorf("read the record of the installation: %w", err)
	default:
		if current.record, err = parseRecord(configMap); err != nil {
			return evidence{}, nil, err
		}
	}
	if phase == atStart {
		current.replace = i.Replace
		objects, err := i.objects(ctx)
		if err != nil {
			return evidence{}, nil, err
		}
		for _, object := range objects {
			current.labels = append(current.labels, object.GetLabels()[podspec.InstallationLabel])
		}
	}
	if current.store, err = i.Store.Summary(ctx); err != nil {
		return evidence{}, nil, err
	}
	return current, configMap, nil
}

// advance writes the identity to the store, and returns the revision of that write. The record keeps this revision, so that a later
// comparison detects an old copy of the store. After the start, advance skips the write if no object has changed, because a copy with the
// same objects does no harm.
//
// For example, the record has revision 900. If an administrator later mounts a copy of the volume from revision 700, the server refuses
// that copy.
func (i *Installation) advance(ctx context.Context, seen etcd.Summary, identity etcd.Identity, mark *etcd.Mark, start bool) (int64, error) {
	objectsChanged := i.objectsChanged.Swap(false)
	if !objectsChanged && !start {
		return seen.Revision, nil
	}
	revision, err := i.Store.SetIdentity(ctx, seen, identity, mark)
	if err != nil {
		// Set the flag again, so that the next comparison repeats the write.
		i.objectsChanged.Store(true)
	}
	return revision, err
}

func (i *Installation) cachedID() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id
}

func parseRecord(configMap *corev1.ConfigMap) (*installationRecord, error) {
	revision, err := strconv.ParseInt(configMap.Data[recordRevision], 10, 64)
	if err != nil || configMap.Data[recordID] == "" {
		return nil, fmt.Errorf("ConfigMap %s/%s needs %s and %s: restore it, or delete it if the store is the right one",
			configMap.Namespace, configMap.Name, recordID, recordRevision)
	}
	return &installationRecord{configMap.Data[recordID], revision}, nil
}

// writeRecord writes the record. It fails if another server has written it since have was read.
func (i *Installation) writeRecord(ctx context.Context, have *corev1.ConfigMap, want installationRecord) error {
	data := map[string]string{recordID: want.id, recordRevision: strconv.FormatInt(want.revision, 10)}
	configMaps := i.Host.CoreV1().ConfigMaps(i.Namespace)
	var err error
	switch {
	case have == nil:
		_, err = configMaps.Create(ctx, &corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{
				Namespace: i.Namespace, Name: InstallationRecord, Labels: map[string]string{"app.kubernetes.io/part-of": "fieldplane"},
			},
			Data: data,
		}, metav1.CreateOptions{})
	case !maps.Equal(have.Data, data):
		updated := have.DeepCopy()
		updated.Data = data
		_, err = configMaps.Update(ctx, updated, metav1.UpdateOptions{})
	}
	if err != nil {
		return fmt.Errorf("write the record of the installation: %w", err)
	}
	return nil
}

// objects returns the pods and ConfigMaps of all probes, runtimes and scans in the host cluster, of all installations.
func (i *Installation) objects(ctx context.Context) ([]metav1.Object, error) {
	options := metav1.ListOptions{LabelSelector: podspec.ManagedByLabel + "=" + podspec.ManagedBy + "," + podspec.InstallationLabel}
	pods, err := i.Host.CoreV1().Pods(metav1.NamespaceAll).List(ctx, options)
	if err != nil {
		return nil, fmt.Errorf("list probes and runtimes: %w", err)
	}
	configMaps, err := i.Host.CoreV1().ConfigMaps(metav1.NamespaceAll).List(ctx, options)
	if err != nil {
		return nil, fmt.Errorf("list ConfigMaps of probes and runtimes: %w", err)
	}
	var objects []metav1.Object
	for n := range pods.Items {
		objects = append(objects, &pods.Items[n])
	}
	for n := range configMaps.Items {
		objects = append(objects, &configMaps.Items[n])
	}
	return slices.DeleteFunc(objects, func(object metav1.Object) bool {
		isRuntimeOrScan := podspec.IsOurs(object, podspec.Unit) || podspec.IsOurs(object, podspec.Scan)
		return !podspec.IsProbe(object) && !isRuntimeOrScan
	}), nil
}

// Claim labels the pods and ConfigMaps of replaced installations with the id of this one. The controllers then replace or remove them.
func (i *Installation) Claim(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*installationTimeout)
	defer cancel()
	store, err := i.Store.Summary(ctx)
	if err != nil || len(store.Identity.Replaced) == 0 {
		return err
	}
	objects, err := i.objects(ctx)
	if err != nil {
		return err
	}
	objects = slices.DeleteFunc(objects, func(object metav1.Object) bool {
		id := object.GetLabels()[podspec.InstallationLabel]
		return !slices.Contains(store.Identity.Replaced, id)
	})
	failed := make([]error, len(objects))
	workqueue.ParallelizeUntil(ctx, claimWorkers, len(objects), func(n int) { failed[n] = i.claim(ctx, objects[n]) })
	if err := errors.Join(append(failed, ctx.Err())...); err != nil {
		return fmt.Errorf("label the pods of this installation: %w", err)
	}
	if len(objects) > 0 {
		klog.InfoS("Took over pods and ConfigMaps", "installation", i.cachedID(), "count", len(objects),
			"replaced", store.Identity.Replaced)
	}
	if err := i.deleteBudgets(ctx, store.Identity.Replaced); err != nil {
		return err
	}
	// Everything is claimed, so clear the list of replaced installations.
	_, err = i.Store.SetIdentity(ctx, store, etcd.Identity{ID: store.Identity.ID}, nil)
	return err
}

// deleteBudgets deletes the PodDisruptionBudgets of replaced installations. The controller of runtimes creates those that are still needed.
func (i *Installation) deleteBudgets(ctx context.Context, replaced []string) error {
	budgets, err := i.Host.PolicyV1().PodDisruptionBudgets(metav1.NamespaceAll).List(ctx, metav1.ListOptions{
		LabelSelector: fmt.Sprintf("%s=%s,%s in (%s)",
			podspec.ManagedByLabel, podspec.ManagedBy, podspec.InstallationLabel, strings.Join(replaced, ",")),
	})
	if err != nil {
		return fmt.Errorf("list PodDisruptionBudgets of replaced installations: %w", err)
	}
	for _, budget := range budgets.Items {
		err := i.Host.PolicyV1().PodDisruptionBudgets(budget.Namespace).Delete(ctx, budget.Name, metav1.DeleteOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("delete PodDisruptionBudget %s of a replaced installation: %w", klog.KObj(&budget), err)
		}
	}
	return nil
}

func (i *Installation) claim(ctx context.Context, object metav1.Object) error {
	// Set the label, and remove the hash of the spec so that the controllers replace the pod. A running runtime would refuse the desired
	// states from this store as older than its last one.
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"labels":{%q:%q},"annotations":{%q:null}}}`,
		object.GetUID(), podspec.InstallationLabel, i.cachedID(), podspec.SpecHashAnnotation)
	var err error
	if _, isPod := object.(*corev1.Pod); isPod {
		_, err = i.Host.CoreV1().Pods(object.GetNamespace()).Patch(ctx, object.GetName(), types.MergePatchType, patch,
			metav1.PatchOptions{})
	} else {
		_, err = i.Host.CoreV1().ConfigMaps(object.GetNamespace()).Patch(ctx, object.GetName(), types.MergePatchType, patch,
			metav1.PatchOptions{})
	}
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// ID checks that the store still has the id of the installation, and returns it. Call it before each change in the host cluster that
// depends on the contents of the store.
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

// selectOwn returns list options for objects with this label that belong to the installation.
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
