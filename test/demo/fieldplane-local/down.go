package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

// stopLimit is enough for the longest stop sequence and the default safeWithin.
const stopLimit = 75 * time.Second

// down stops the demo of another process, and shows what that process reports meanwhile.
func down(ctx context.Context, paths localPaths, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, stopLimit+2*time.Minute)
	defer cancel()
	before, _ := os.ReadFile(paths.output) // Only up writes this file.
	err := localcluster.Down(ctx, paths.cluster)
	if after, _ := os.ReadFile(paths.output); len(after) > len(before) {
		fmt.Fprint(out, string(after[len(before):]))
	}
	if err != nil {
		return err
	}
	// Only a demo that was killed leaves this file.
	if os.Remove(paths.ready) == nil {
		fmt.Fprintln(out, "Warning: the demo was killed before it could stop its Units. If you use real devices, check their outputs.")
	}
	fmt.Fprintln(out, "Stopped. The cluster data stays in _local/data. Delete that directory to start from scratch.")
	return nil
}

// stopUnits stops the active Units of all namespaces, because real devices keep their outputs after the demo. It warns about each Unit
// that is not known to be safe.
func stopUnits(config *rest.Config, out io.Writer) {
	client := typed.NewForConfigOrDie(config)
	stop := &v1alpha1.UnitCommand{Spec: v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStop, Reason: "end of the demo"}}
	var units []v1alpha1.Unit
	round := func(ctx context.Context) (done bool, _ error) {
		all, err := client.Units(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
		if err != nil {
			return false, nil
		}
		units = all.Items
		done = true
		for _, unit := range units {
			if needsStop(&unit) {
				// If the command fails, the next round repeats it.
				_, _ = client.Units(unit.Namespace).Command(ctx, unit.Name, stop, metav1.CreateOptions{})
			}
			done = done && hasSettled(&unit)
		}
		return done, nil
	}
	if err := wait.PollUntilContextTimeout(context.Background(), 250*time.Millisecond, stopLimit, true, round); err != nil {
		fmt.Fprintf(out, "Warning: not all Units have stopped within %s. Check your equipment.\n", stopLimit)
	}
	for _, unit := range units {
		if unit.Status.State != v1alpha1.UnitIdle && !meta.IsStatusConditionTrue(unit.Status.Conditions, v1alpha1.ConditionSafeState) {
			fmt.Fprintf(out, "Warning: Unit %s/%s does not show its safe state. Check its equipment.\n", unit.Namespace, unit.Name)
		}
	}
}

func needsStop(unit *v1alpha1.Unit) bool {
	ending := unit.Status.State == v1alpha1.UnitStopping || unit.Status.State == v1alpha1.UnitAborting
	return isa88.Active(isa88.State(unit.Status.State)) && !ending
}

// hasSettled reports whether a Unit is at rest, and no longer waits for its equipment.
func hasSettled(unit *v1alpha1.Unit) bool {
	safe := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionSafeState)
	pending := safe != nil && safe.Reason == v1alpha1.ReasonPending
	return !isa88.Active(isa88.State(unit.Status.State)) && !pending
}
