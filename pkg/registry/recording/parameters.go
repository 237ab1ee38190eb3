package recording

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	// readTimeout limits the wait for a slot and the reads of one Unit. Later values would no longer be those of the start.
	readTimeout = 5 * time.Second
	// maxReaders is the number of runtimes that are asked at the same time.
	maxReaders = 16
)

// Runtimes reads the tags of Units.
type Runtimes interface {
	Tags(ctx context.Context, unit *physical.Unit, query runtimeapi.TagQuery) (*runtimeapi.TagList, error)
}

// ControlModules returns the ControlModules of a Unit.
type ControlModules func(unit types.NamespacedName) []*physical.ControlModule

// Parameters records the values with which runs begin.
type Parameters struct {
	modules  ControlModules
	runtimes Runtimes
	journal  journal.Recorder
	clock    clock.PassiveClock
	slots    chan struct{}

	// mu orders the start of a reader and Stop.
	mu      sync.Mutex
	ctx     context.Context
	cancel  context.CancelFunc
	readers sync.WaitGroup
}

// NewParameters returns Parameters. The caller calls Stop.
func NewParameters(modules ControlModules, runtimes Runtimes, recorder journal.Recorder, clock clock.PassiveClock) *Parameters {
	p := &Parameters{modules: modules, runtimes: runtimes, journal: recorder, clock: clock, slots: make(chan struct{}, maxReaders)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// Record reads and records the parameters of a Unit in the background.
func (p *Parameters) Record(unit *physical.Unit) {
	unit = unit.DeepCopy()
	now := p.clock.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() == nil {
		p.readers.Go(func() { p.record(unit, now) })
	}
}

// Stop ends all reads, and waits for their records.
func (p *Parameters) Stop() {
	p.mu.Lock()
	p.cancel()
	p.mu.Unlock()
	p.readers.Wait()
}

func (p *Parameters) record(unit *physical.Unit, now time.Time) {
	var tags []string
	for _, module := range p.modules(types.NamespacedName{Namespace: unit.Namespace, Name: unit.Name}) {
		for i := range module.Spec.Tags {
			if tag := &module.Spec.Tags[i]; tag.Role == physical.TagRoleParameter {
				tags = append(tags, module.Name+"/"+tag.Name)
			}
		}
	}
	if len(tags) == 0 {
		return
	}
	values := map[string]string{}
	err := panics.Catch(func() error { return p.read(unit, tags, values) })

	r := &physical.JournalRecord{Type: physical.RecordRun, Action: physical.ActionParameters}
	var unread []string
	for _, tag := range tags {
		if value, ok := values[tag]; ok {
			r.Changes = append(r.Changes, physical.RecordChange{Field: tag, To: value})
		} else {
			unread = append(unread, tag)
		}
	}
	if len(unread) > 0 {
		r.Message = "no good value for " + shortlist.Join(unread, 8)
	}
	if err != nil {
		r.Message += ": " + err.Error()
	}
	p.journal.Record(records.Complete(records.For(unit), now, r)...)
}

// read adds the present values of tags to values.
func (p *Parameters) read(unit *physical.Unit, tags []string, values map[string]string) error {
	ctx, cancel := context.WithTimeout(p.ctx, readTimeout)
	defer cancel()
	select {
	case p.slots <- struct{}{}:
		defer func() { <-p.slots }()
	case <-ctx.Done():
		return fmt.Errorf("the runtime was not asked: %w", ctx.Err())
	}
	for names := range slices.Chunk(tags, runtimeapi.MaxPatterns) {
		list, err := p.runtimes.Tags(ctx, unit, runtimeapi.TagQuery{Tags: names})
		if err != nil {
			return err
		}
		for i := range list.Tags {
			switch tag := &list.Tags[i]; {
			// START often follows a write at once, before the next read.
			case tag.Written != nil:
				values[tag.Key().Path()] = *tag.Written
			case tag.Value != nil && tag.Status.Good():
				values[tag.Key().Path()] = *tag.Value
			}
		}
	}
	return nil
}
