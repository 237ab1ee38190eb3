package podspec

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// requestsPerRefresh counts the read and the write of a tag with a refreshPeriod. No other tag shares these requests.
const requestsPerRefresh = 2

// RuntimeLoad returns the load of a Unit's runtime. specs has the existing IOModules by name, with their profiles.
func RuntimeLoad(config plantconfig.Config, specs map[string]*v1alpha1.IOModuleSpec, configBytes int) Load {
	load := Load{Devices: len(specs), ConfigBytes: configBytes}
	if config.Unit != nil && config.Unit.Publish != nil {
		load.QueueBytes = v1alpha1.PublishQueueBytes(config.Unit.Publish.QueueSize)
	}
	// The runtime reads all tags with the same device and period together.
	type read struct {
		module string
		period time.Duration
	}
	seen := map[read]bool{}
	for tag := range config.AllTags(specs) {
		load.Tags++
		spec := specs[tag.IOModule]
		if spec != nil && tag.RefreshPeriod != nil {
			load.ReadsPerSecond += requestsPerRefresh / periodOf(tag.RefreshPeriod).Seconds()
		}
		// A write-only tag causes no periodic requests, so it adds no load. A watchdog is the exception: it is written all the time.
		noTraffic := tag.Access == v1alpha1.AccessWrite && tag.Role != v1alpha1.TagRoleWatchdog
		if spec == nil || noTraffic {
			continue
		}
		period := periodOf(tag.Period)
		load.ValueTime += protocol.Of(spec).ValueTime * time.Second / period
		if r := (read{tag.IOModule, period}); !seen[r] {
			seen[r] = true
			load.ReadsPerSecond += 1 / period.Seconds()
		}
	}
	return load
}

// ProbeLoad returns the load of a probe. specs are its IOModules, with their profiles.
func ProbeLoad(specs []*v1alpha1.IOModuleSpec, configBytes int) Load {
	load := Load{Devices: len(specs), ConfigBytes: configBytes}
	for _, spec := range specs {
		var period *scalar.Duration
		if spec.Probe != nil {
			period = spec.Probe.Period
		}
		load.ReadsPerSecond += 1 / periodOf(period).Seconds()
		load.Channels += len(spec.Channels)
	}
	return load
}

// periodOf returns a period, or the default if it is missing or impossible.
func periodOf(period *scalar.Duration) time.Duration {
	if period == nil || period.Duration < time.Millisecond {
		return plantconfig.DefaultPeriod
	}
	return period.Duration
}
