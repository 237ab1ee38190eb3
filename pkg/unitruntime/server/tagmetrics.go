package server

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// tagMetrics publishes the values of the tags that spec.metrics selects. It is served only over mutual TLS.
type tagMetrics struct {
	unit  Unit
	store *values.Store
	value *prometheus.Desc
}

func newTagMetrics(unit Unit, store *values.Store) *tagMetrics {
	return &tagMetrics{unit: unit, store: store, value: prometheus.NewDesc("fieldplane_tag_value",
		"Value of a tag in its engineering unit. True is 1. A tag has no sample while its quality is Bad, or if its value is a string.",
		[]string{"unit", "control_module", "tag", "engineering_unit"}, nil)}
}

// Describe implements prometheus.Collector.
func (c *tagMetrics) Describe(descs chan<- *prometheus.Desc) { descs <- c.value }

// Collect implements prometheus.Collector.
func (c *tagMetrics) Collect(out chan<- prometheus.Metric) {
	current := c.unit.Config()
	for _, key := range current.Published {
		tag := c.store.Current(key)
		if number, ok := tag.Value.Number(); ok {
			// The unit can come from a device, and a label that is not valid UTF-8 would cause a panic.
			unit := strings.ToValidUTF8(tag.Unit, "")
			out <- prometheus.MustNewConstMetric(c.value, prometheus.GaugeValue, number, current.Unit.Name, key.ControlModule,
				key.Name, unit)
		}
	}
}
