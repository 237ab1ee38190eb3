package unitruntime

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/fieldpod"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
)

// settleTime is how long the first pod of a Unit waits for further ControlModules. Stored times have no fractions, so it waits 1 to 2 s.
const settleTime = 2 * time.Second

// firstPodDelay returns how long a new Unit waits for its first pod. A pod keeps its size, and a Unit often exists before its tags.
// A Unit that has had a runtime or a command never waits.
func (c *Controller) firstPodDelay(unit *v1alpha1.Unit) time.Duration {
	if unit.Status.RuntimePodUID != "" || unit.Status.LastCommand != nil {
		return 0
	}
	newest := unit.CreationTimestamp.Time
	for _, controlModule := range c.Index.ControlModulesOf(work.Key(unit)) {
		if created := controlModule.CreationTimestamp.Time; created.After(newest) {
			newest = created
		}
	}
	age := c.Clock.Since(newest)
	// A negative age comes from a wrong clock.
	if age < 0 || age >= settleTime {
		return 0
	}
	return settleTime - age
}

// loadOf returns the load of the config that a runtime gets. configMap is the one in use, or nil.
func loadOf(unit *v1alpha1.Unit, c config, configMap *corev1.ConfigMap) fieldpod.Load {
	if c.tooLarge() && configMap != nil {
		c = config{content: contentIn(configMap), text: len(textIn(configMap))}
	}
	configured := effective.Config{Unit: &unit.Spec, Tags: c.content.Tags, Sources: c.content.TagsFrom}
	return fieldpod.RuntimeLoad(configured, c.content.specs(), c.text)
}

// fallbackSize returns the size of a new pod if there is no room for the wanted one.
func (c *Controller) fallbackSize(s observedState) fieldpod.Size {
	if s.isMove() && s.former.DeletionTimestamp == nil && c.Silence(s.former) <= quiet {
		// The move can wait, so it does not take requests away.
		return fieldpod.SizeOf(s.former)
	}
	return fieldpod.Smallest
}
