package unitruntime

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/fieldpod"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
)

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
