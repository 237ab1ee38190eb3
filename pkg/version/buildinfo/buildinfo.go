// Package buildinfo has the metric that shows which version of a program runs.
package buildinfo

import (
	"runtime"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fieldplane/fieldplane/pkg/version"
)

// NewMetric returns the metric of this program.
func NewMetric() prometheus.Collector {
	info := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "fieldplane_build_info",
		Help: "Always 1. The labels are the versions of the binary and of Go.",
	}, []string{"version", "go_version"})
	info.WithLabelValues(version.Version, runtime.Version()).Set(1)
	return info
}
