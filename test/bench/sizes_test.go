package bench

import (
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// BenchmarkSizes compares the peak memory of probes and runtimes with the estimate that chooses their size. The request of the size is
// at least the estimate. The peak includes two changes of the config.
//
// Req: P-10, P-15
func BenchmarkSizes(b *testing.B) {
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
	worst := 0.0
	for p, name := range programs {
		load := p.load()
		estimate := load.Memory() / (1 << 20)
		peak := peakMiB(b, p.Pid())
		b.Logf("%s %+v: peak %.0f MiB, estimate %.0f MiB, size %s", name, p.workload, peak, estimate, load.Size())
		worst = max(worst, 100*peak/estimate)
	}
	limitRow(b, "peak memory of pods against the estimate for their size", worst, "%", atMost(100))
}

// BenchmarkHoldOnFullNode measures the time from the desired state Holding until a runtime reports that it has read back all hold values.
// The runtime has the smallest size. First the cores are idle. Then other pods request the rest of the node, and use all that they get.
//
// The server's share of a hold is not included: the server runs on another node.
//
// Req: P-15
func BenchmarkHoldOnFullNode(b *testing.B) {
	p := newLoadedProgram(b, workload{protocol: v1alpha1.ProtocolModbus, devices: 10, channels: 100, period: time.Second})
	p.start(b, filepath.Join(env.BinDir, "unit-runtime"))
	p.awaitConfig(b, 1)
	request := p.load().Size().MilliCPU()
	node := newCPUNode(b)
	node.add(b, p.Process, request)
	idle := p.timeHolds(b, 0)

	for range runtime.NumCPU() {
		busy, err := child.Start(child.Spec{Name: "busy", Path: "/bin/sh", Args: []string{"-c", "while :; do :; done"}})
		require.NoError(b, err)
		node.add(b, busy, 1000-request/int64(runtime.NumCPU()))
	}
	full := p.timeHolds(b, len(idle))
	b.Logf("%s; p50 and max in ms: idle %.1f and %.1f, full %.1f and %.1f",
		node.method, milliseconds(idle, 0.5), milliseconds(idle, 1), milliseconds(full, 0.5), milliseconds(full, 1))
	what := fmt.Sprintf("slowest hold of a %dm runtime, cores full (%s)", request, node.method)
	// A hold must be faster than the period of a check.
	limitRow(b, what, milliseconds(full, 1), "ms", atMost(1000))
	limitRow(b, "the same with idle cores", milliseconds(idle, 1), "ms", atMost(1000))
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

// timeHolds runs and holds the Unit ten times. done is the number of previous holds.
func (p *loadedProgram) timeHolds(b *testing.B, done int) (durations []time.Duration) {
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	held := make(chan string)
	watching.Go(func() {
		_ = p.runtime.WatchReportedState(ctx, func(reported runtimeapi.ReportedState) {
			if reported.Desired != nil && reported.Applied && reported.Confirmed == p.devices {
				select {
				case held <- reported.Desired.Episode:
				case <-ctx.Done():
				}
			}
		})
	})
	// Like the controllers, put repeats a desired state that takes too long.
	put := func(desired runtimeapi.DesiredState) {
		for _, err := p.runtime.Put(ctx, desired); err != nil; _, err = p.runtime.Put(ctx, desired) {
			require.NoError(b, ctx.Err(), "the runtime accepts no desired state: %v", err)
		}
	}
	for i := done; i < done+10; i++ {
		desired := runtimeapi.DesiredState{UID: "mixer", Revision: int64(2*i + 1), State: isa88.Running}
		put(desired)
		time.Sleep(430 * time.Millisecond)
		desired.Revision++
		desired.State = isa88.Holding
		desired.Episode = strconv.Itoa(i)
		began := time.Now()
		put(desired)
		for episode := ""; episode != desired.Episode; {
			select {
			case episode = <-held:
			case <-ctx.Done():
				b.Fatal("the runtime does not confirm its hold values")
			}
		}
		durations = append(durations, time.Since(began))
	}
	return durations
}

// cpuNode shares the cores among processes by their requests, as the kubelet does among pods.
type cpuNode struct {
	// method is "cgroup v1", "cgroup v2" or "nice". Without the right to make cgroups, each thread has the weight of its whole pod. That
	// favours a runtime.
	method string
	dir    string
}

func newCPUNode(b *testing.B) cpuNode {
	for _, node := range []cpuNode{{"cgroup v1", "/sys/fs/cgroup/cpu"}, {"cgroup v2", "/sys/fs/cgroup"}} {
		if _, err := os.Stat(filepath.Join(node.dir, "cgroup.procs")); err != nil {
			continue
		}
		dir, err := os.MkdirTemp(node.dir, "fieldplane-bench-")
		if err != nil {
			continue
		}
		node.dir = dir
		b.Cleanup(func() { assert.NoError(b, os.Remove(dir)) })
		if node.method == "cgroup v1" || os.WriteFile(filepath.Join(dir, "cgroup.subtree_control"), []byte("+cpu"), 0) == nil {
			return node
		}
	}
	return cpuNode{method: "nice"}
}

// add gives a process the weight of a request. It ends the process with the benchmark.
func (n cpuNode) add(b *testing.B, process *child.Process, milliCPU int64) {
	dir := filepath.Join(n.dir, strconv.Itoa(process.Pid()))
	b.Cleanup(func() {
		process.Kill()
		<-process.Done()
		if n.dir != "" {
			assert.NoError(b, os.Remove(dir))
		}
	})
	shares := milliCPU * 1024 / 1000
	if n.dir == "" {
		// Each level has 1.25 times less weight than the one before it, and level 0 has 1024.
		level := math.Round(math.Log(1024/float64(shares)) / math.Log(1.25))
		require.NoError(b, syscall.Setpriority(syscall.PRIO_PGRP, process.Pid(), int(level)))
		return
	}
	write := func(file string, value int64) {
		require.NoError(b, os.WriteFile(filepath.Join(dir, file), strconv.AppendInt(nil, value, 10), 0))
	}
	require.NoError(b, os.Mkdir(dir, 0o755))
	if n.method == "cgroup v1" {
		write("cpu.shares", shares)
	} else {
		// The kubelet maps 2 to 262,144 shares to the weights 1 to 10,000.
		write("cpu.weight", 1+(shares-2)*9999/262142)
	}
	write("cgroup.procs", int64(process.Pid()))
}
