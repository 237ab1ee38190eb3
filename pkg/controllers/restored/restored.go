// Package restored processes a store that was restored from a snapshot, before any controller starts (requirement A-02).
//
// The plant has changed since the snapshot, so the stored state must not trigger any action. Active Units are held, and upgrades are
// paused. Commands, approvals and operations that were not executed become void, and their users must send them again. Timed overrides
// end. The mark in the store shows that this is not done yet. If the process dies, the next one repeats all steps with the same result.
package restored

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

const (
	// workers is the number of objects that are changed at the same time. A store may have 100,000.
	workers = 32
	// page is the number of objects in one list request.
	page = 500
	// requestTimeout bounds each request.
	requestTimeout = 30 * time.Second
	// maxReportedErrors limits the errors that one step returns.
	maxReportedErrors = 10

	fieldManager = "fieldplane-restored"
)

// Mark records that the store was restored.
type Mark struct {
	// ID identifies the restore.
	ID string
	// RestoredAt is the time by the clock of the host that restored the store, or zero if unknown.
	RestoredAt time.Time
	// Revision is higher than the resourceVersion of all restored objects, and lower than that of all later writes.
	Revision int64
}

// String returns the text for users.
func (m Mark) String() string {
	return fmt.Sprintf("the store was restored from a snapshot (%s)", m.ID)
}

// cameBefore reports whether the restore came before a change of an object. It returns false if that is not certain.
func (m Mark) cameBefore(object metav1.Object, at *metav1.Time) bool {
	// The time is not enough, because the clocks may differ. The resourceVersion must also show a write after the restore.
	revision, err := strconv.ParseInt(object.GetResourceVersion(), 10, 64)
	if err != nil || revision <= m.Revision {
		return false
	}
	// Compare whole seconds, because times in objects have no fractions.
	return at != nil && !at.Time.Before(m.RestoredAt.Truncate(time.Second))
}

// Marks reads and removes the mark in the store.
type Marks interface {
	// Read returns the mark, or nil if there is none.
	Read(context.Context) (*Mark, error)
	// Remove removes the mark with this ID.
	Remove(context.Context, Mark) error
}

// Options configure the Processor. Every field is required.
type Options struct {
	// Client lists objects. It writes the status of Units, IOModules and TalosMachines, approvals, and the pause of upgrades.
	Client versioned.Interface
	Marks  Marks
	// Recorder writes Events into the host cluster.
	Recorder record.EventRecorder
	Clock    clock.PassiveClock
	// NewID returns a new ID for a hold.
	NewID func() string
}

// Processor makes a restored store safe, and then removes the mark.
type Processor struct {
	Options
}

// New returns a Processor.
func New(o Options) *Processor {
	return &Processor{Options: o}
}

// Process returns nil when the controllers may start. After an error, call it again.
func (p *Processor) Process(ctx context.Context) error {
	mark, err := p.readMark(ctx)
	if err != nil || mark == nil {
		return err
	}
	logger := klog.FromContext(ctx).WithValues("restore", mark.ID, "restoredAt", mark.RestoredAt)
	logger.Info("The store was restored from a snapshot. Holding active Units and withdrawing unused approvals and commands")

	units, unitsErr := p.units(ctx, *mark)
	modules, modulesErr := p.modules(ctx)
	machines, machinesErr := p.machines(ctx, *mark)
	clusters, clustersErr := p.clusters(ctx, *mark)
	if err := errors.Join(unitsErr, modulesErr, machinesErr, clustersErr); err != nil {
		return fmt.Errorf("the store was restored. Controllers wait until all objects are checked: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := p.Marks.Remove(ctx, *mark); err != nil {
		return err
	}
	logger.Info("The restored store is ready", "units", units, "modules", modules, "machines", machines, "clusters", clusters)
	return nil
}

func (p *Processor) readMark(ctx context.Context) (*Mark, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return p.Marks.Read(ctx)
}

// sendEvent sends an Event for a changed object.
func (p *Processor) sendEvent(kind string, object metav1.Object, apiVersion, message string) {
	p.Recorder.Event(notice.Reference(apiVersion, kind, object), corev1.EventTypeWarning, v1alpha1.ReasonRestored, message)
}

type listObject interface {
	runtime.Object
	metav1.ListInterface
}

// listNames reads all pages of a list, and returns the names of the objects that match.
func listNames[List listObject, Item metav1.Object](
	ctx context.Context, list func(context.Context, metav1.ListOptions) (List, error), matches func(Item) bool,
) ([]types.NamespacedName, error) {
	var names []types.NamespacedName
	options := metav1.ListOptions{Limit: page}
	for {
		objects, err := list(ctx, options)
		if err != nil {
			return nil, err
		}
		items, err := meta.ExtractList(objects)
		if err != nil {
			return nil, err
		}
		for _, item := range items {
			if object := item.(Item); matches(object) {
				names = append(names, work.Key(object))
			}
		}
		options.Continue = objects.GetContinue()
		if options.Continue == "" {
			return names, nil
		}
	}
}

// changeEach calls a function for every object and returns the number of changed objects.
func changeEach(
	ctx context.Context, objects []types.NamespacedName, do func(context.Context, types.NamespacedName) (bool, error),
) (int, error) {
	var (
		mu      sync.Mutex
		changed int
		failed  []error
		running errgroup.Group
	)
	running.SetLimit(workers)
	for _, object := range objects {
		running.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, requestTimeout)
			var didChange bool
			var err error
			if caught := panics.Try(func() { didChange, err = do(ctx, object) }); caught != nil {
				err = fmt.Errorf("%s: %w. Correct or delete this object", object, caught)
			}
			cancel()
			mu.Lock()
			if didChange {
				changed++
			}
			if err != nil {
				failed = append(failed, err)
			}
			mu.Unlock()
			return nil
		})
	}
	_ = running.Wait() // The errors are in failed.
	return changed, errors.Join(failed[:min(len(failed), maxReportedErrors)]...)
}
