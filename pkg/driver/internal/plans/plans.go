// Package plans caches what a driver has computed for a list of channels, such as their parsed and sorted addresses. A runtime reads the
// same lists repeatedly, and equal devices have the same list.
package plans

import (
	"runtime"
	"sync"
	"weak"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// minChannels is the shortest list whose plan is remembered. For shorter ones it costs more than it saves.
const minChannels = 16

// Cache has plans of type P while their lists exist. S has the settings that a plan depends on. The zero value is ready to use.
type Cache[S comparable, P any] struct{ plans sync.Map }

// key identifies a list by the address of its first element. The pointer is weak, so that the cache does not keep the list in memory.
type key[S comparable] struct {
	first    weak.Pointer[driver.Channel]
	count    int
	settings S
}

type entry[P any] struct {
	plan P
	// refused are the samples of invalid channels, by index.
	refused map[int]driver.Sample
}

// Get returns the plan of a list, and sets the samples of its invalid channels.
func (c *Cache[S, P]) Get(channels []driver.Channel, settings S, samples []driver.Sample) (plan P, ok bool) {
	if len(channels) < minChannels {
		return plan, false
	}
	stored, ok := c.plans.Load(key[S]{weak.Make(&channels[0]), len(channels), settings})
	if !ok {
		return plan, false
	}
	known := stored.(*entry[P])
	for i, sample := range known.refused {
		samples[i] = sample
	}
	return known.plan, true
}

// Put remembers the plan of a list, and the samples of its invalid channels. The plan must not point into the list.
func (c *Cache[S, P]) Put(channels []driver.Channel, settings S, samples []driver.Sample, plan P) {
	if len(channels) < minChannels {
		return
	}
	e := &entry[P]{plan: plan, refused: map[int]driver.Sample{}}
	for i, sample := range samples {
		if sample.Err != nil {
			e.refused[i] = sample
		}
	}
	k := key[S]{weak.Make(&channels[0]), len(channels), settings}
	if _, known := c.plans.LoadOrStore(k, e); !known {
		runtime.AddCleanup(&channels[0], func(k key[S]) { c.plans.Delete(k) }, k)
	}
}
