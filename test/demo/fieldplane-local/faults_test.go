//go:build extended && robustness

package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const (
	faultsDocument = "docs/reference/faults.md"
	// faultTime outlasts the watchdogs of the devices, and repairTime the delays of alarms.
	faultTime, repairTime = 30 * time.Second, 15 * time.Second
	// machineTime outlasts the interval in which the server looks at a machine, its timeout, and the delay of the alarm.
	machineTime = 55 * time.Second
)

// trial is a fault and its repair, as arguments of plant.
type trial struct{ fault, repair string }

func (t trial) name() string {
	name, _, _ := strings.Cut(t.fault, ";")
	return name
}

// line is a part of the demo that has one fault at a time. objects are the names that its Alarms have in spec.name.
type line struct {
	unit    string
	objects []string
	trials  []trial
}

func faultsOf[T ~string](member string, modes ...T) []trial {
	var trials []trial
	for _, mode := range modes {
		trials = append(trials, trial{fault: fmt.Sprint("fault ", member, " ", mode), repair: "heal " + member})
	}
	return trials
}

func lines() []line {
	ofDevice := func(name string, more ...string) []trial {
		return faultsOf(name, append([]string{"closed", "silent", "slow", "reset"}, more...)...)
	}
	action := func(member, fault, repair string) trial {
		return trial{fault: "do " + member + " " + fault, repair: "do " + member + " " + repair}
	}
	machine := func(member, last string, faults []talosnode.Fault) line {
		return line{objects: []string{"3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c" + last}, trials: faultsOf(member, faults...)}
	}
	half := len(talosnode.Faults()) / 2
	return []line{
		{"mixing", []string{"mixing", "mixer", "tank", "pump", "valve"}, append(ofDevice("gateway", "exception"),
			trial{fault: "do tank overfill", repair: "list"}, action("tank", "prefill", "drain"))},
		{"cooling", []string{"cooling", "fan"}, append(ofDevice("fan", "exception"), trial{fault: "do fan overload", repair: "list"})},
		{"packing", []string{"packing", "packer"}, append(ofDevice("packer"),
			action("packer", "hold", "unhold"), action("packer", "halt", "run"), action("packer", "fault", "run"),
			trial{fault: "do packer local; kubectl fieldplane hold packing -n site-a || true", repair: "do packer remote"})},
		{"pressing", []string{"pressing", "press"}, ofDevice("press")},
		{"filling", []string{"filling", "filler"}, ofDevice("filler", "stop", "replaced", "no-put-get")},
		{"baking", []string{"baking", "oven"}, []trial{action("oven", "open", "close")}},
		{"pump-1", []string{"pump-1", "well"}, []trial{action("well", "drain", "fill"), action("pump-1", "trip", "reset")}},
		machine("worker-1", "02", talosnode.Faults()[:half]),
		machine("worker-2", "03", talosnode.Faults()[half:]),
	}
}

// A fault raises at most three alarms. After its repair, the advice leads to a run. The test also writes the table of faultsDocument.
//
// Req: R-07, E-13
func TestFaultsRaiseFewAlarmsAndAdviceLeadsOn(t *testing.T) {
	demo := copyCheckout(t)
	startLocal(t, demo)
	config, err := clientcmd.BuildConfigFromFlags("", demo.kubeconfig)
	require.NoError(t, err)
	config.QPS = -1
	client := versioned.NewForConfigOrDie(config).PhysicalV1alpha1()
	checkTrialsAreComplete(t, demo)
	shell(t, demo, "kubectl apply -n site-a -f testdata/more-units.yaml -f "+filepath.Join(repo, "artifacts/station/station.yaml"))
	shell(t, demo, `
		approve() {
			kubectl fieldplane -n site-a machine approve $1 --role $2 --install-disk /dev/nvme0n1 --yes --fingerprint "$(plant look $3)"
		}
		approve ADV2345001 controlplane control-1; approve ADV2345002 worker worker-1; approve ADV2345003 worker worker-2
		kubectl -n site-a wait --for=condition=Ready --timeout=5m talosmachine \
			3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c02 3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c03`)

	all := lines()
	rows := make([]string, len(all))
	var running sync.WaitGroup
	for i, l := range all {
		running.Go(func() {
			for _, one := range l.trials {
				t.Run(one.name(), func(t *testing.T) {
					byFault, byRepair := l.try(t, demo, client, one)
					var steps []string
					if l.unit != "" {
						steps = followAdvice(t, client.Units(exampleNamespace), l.unit)
					}
					rows[i] += fmt.Sprintf("| `%s` | %s | %s | %s |\n",
						one.name(), describe(byFault), describe(byRepair), cmp.Or(strings.Join(steps, ", "), "none"))
					assert.LessOrEqual(t, len(byFault), 3, describe(byFault))
					// A device that returns no longer suppresses Held, and can report a trip of its own.
					assert.LessOrEqual(t, len(byRepair), 2, describe(byRepair))
				})
			}
		})
	}
	running.Wait()

	file := filepath.Join(repo, faultsDocument)
	stored, err := os.ReadFile(file)
	require.NoError(t, err)
	const rule = "|---|---|---|---|\n"
	head, _, _ := strings.Cut(string(stored), rule)
	require.NoError(t, os.WriteFile(file, []byte(head+rule+strings.Join(rows, "")), 0o644))
}

// try starts the Unit of a line, and returns the occurrences of Alarms that begin with the fault, and with its repair.
func (l line) try(t *testing.T, demo localPaths, client typed.PhysicalV1alpha1Interface, one trial) (byFault, byRepair []string) {
	if l.unit != "" {
		shell(t, demo, "kubectl fieldplane -n site-a stop "+l.unit+" || true")
		ctx, cancel := context.WithTimeout(t.Context(), 2*unitsLimit)
		defer cancel()
		require.NoError(t, startUnit(ctx, client.Units(exampleNamespace), l.unit))
	}
	list := func() []v1alpha1.Alarm {
		found, err := client.Alarms(exampleNamespace).List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		return slices.DeleteFunc(found.Items, func(a v1alpha1.Alarm) bool { return !slices.Contains(l.objects, a.Spec.Name) })
	}
	seen := map[string]bool{}
	observe := func(command string, duration time.Duration) (raised []string) {
		shell(t, demo, "plant "+command)
		for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(time.Second / 2) {
			for _, alarm := range list() {
				if !seen[alarm.Status.OccurrenceID] {
					raised = append(raised, fmt.Sprintf("%s (%s)", alarm.Status.Summary, alarm.Status.Priority))
				}
				seen[alarm.Status.OccurrenceID] = true
			}
		}
		return slices.Sorted(slices.Values(raised))
	}
	observe("list", time.Second)
	if l.unit == "" {
		defer harness.Within(machineTime).For(t, "the alarms of the machine end", func() bool {
			return !slices.ContainsFunc(list(), func(a v1alpha1.Alarm) bool { return a.Active() })
		})
		return observe(one.fault, machineTime), observe(one.repair, time.Second)
	}
	return observe(one.fault, faultTime), observe(one.repair, repairTime)
}

func describe(alarms []string) string { return cmp.Or(strings.Join(alarms, "<br>"), "none") }
