package bench

import (
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// BenchmarkLongSizes checks that the peak memory of probes and runtimes is within the estimate that chooses their size. The request of
// the size is at least the estimate. The peak includes two changes of the config.
//
// Req: P-10, P-15
func BenchmarkLongSizes(b *testing.B) {
	const modbus = v1alpha1.ProtocolModbus
	programs := map[*loadedProgram]string{}
	for w, name := range map[workload]string{
		{protocol: modbus, devices: 10, channels: 100}:                      "unit-runtime",
		{protocol: modbus, devices: 10, channels: 1000, explicit: true}:     "unit-runtime",
		{protocol: modbus, devices: 30, channels: 1000}:                     "unit-runtime",
		{protocol: v1alpha1.ProtocolOPCUA, devices: 5, channels: 1000}:      "unit-runtime",
		{protocol: v1alpha1.ProtocolEtherNetIP, devices: 5, channels: 1000}: "unit-runtime",
		{protocol: v1alpha1.ProtocolS7, devices: 5, channels: 1000}:         "unit-runtime",
		{protocol: modbus, devices: 1000, channels: 10}:                     "io-probe",
	} {
		w.period = time.Second
		programs[newLoadedProgram(b, w)] = name
	}
	for p, name := range programs {
		p.start(b, filepath.Join(env.BinDir, name))
	}
	for _, generation := range []int64{1, 2, 3} {
		for p := range programs {
			p.writeConfig(b, generation)
		}
		for p := range programs {
			p.awaitConfig(b, generation)
		}
	}
	hideTotalTime(b)
	for p, name := range programs {
		load := p.load()
		estimate := load.Memory() / (1 << 20)
		peak := peakMiB(b, p.Pid())
		b.Logf("%s %+v: peak %.0f MiB, estimate %.0f MiB, size %s", name, p.workload, peak, estimate, load.Size())
		assert.LessOrEqual(b, peak, estimate, "MiB of %s %+v", name, p.workload)
	}
}

func (p *loadedProgram) load() podspec.Load {
	specs := map[string]*v1alpha1.IOModuleSpec{}
	for _, module := range p.modules {
		specs[module.Name] = module.Spec
		if !p.explicit {
			specs[module.Name] = plantconfig.SpecWithProfile(module.Spec, &p.profile)
		}
	}
	if p.probe != nil {
		return podspec.ProbeLoad(slices.Collect(maps.Values(specs)), p.text)
	}
	return podspec.RuntimeLoad(p.configured, specs, p.text)
}
