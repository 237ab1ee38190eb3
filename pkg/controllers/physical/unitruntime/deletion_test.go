package unitruntime

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// withRuntime returns a plant with Unit mixer and a runtime that responds.
func withRuntime(t *testing.T) (*plant, *v1alpha1.Unit) {
	p := newPlant(t)
	mixer := unitNamed("mixer")
	mixer.Status.State = v1alpha1.UnitRunning
	p.put(mixer)
	p.settle("mixer")
	pod := p.pod("unit-runtime-mixer")
	pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, PodIP: "192.0.2.1"}
	p.update(pod)
	p.settle("mixer")
	return p, mixer
}

// Req: S-05
func TestRuntimeOfDeletedUnitWritesSafeValuesFirst(t *testing.T) {
	p, mixer := withRuntime(t)
	p.writing = true
	p.remove(mixer)
	p.expect("outstanding safe values", "mixer")
	p.writing = false
	p.expect("safe values written", "mixer", "delete pod unit-runtime-mixer", "delete configmap unit-runtime-mixer",
		"delete poddisruptionbudget unit-runtime-mixer")
}

// recreate replaces a Unit by an Idle one with the same name.
func recreate(p *plant, unit *v1alpha1.Unit) {
	again := unitNamed(unit.Name)
	again.UID = "created-again"
	p.put(again)
}

// Req: S-05
func TestRecreatedUnitAwaitsSafeValuesOfDeletedUnit(t *testing.T) {
	p, mixer := withRuntime(t)
	p.writing = true
	recreate(p, mixer)
	p.expect("outstanding safe values", "mixer")
	p.writing = false
	p.settle("mixer")
	assert.EqualValues(t, "created-again", metav1.GetControllerOf(p.pod("unit-runtime-mixer")).UID)
}

// Req: S-01
func TestLostStoreEndsNoRuntime(t *testing.T) {
	for name, lose := range map[string]func(*plant, *v1alpha1.Unit){
		"missing Unit": func(p *plant, mixer *v1alpha1.Unit) { p.remove(mixer) },
		"other UID":    recreate,
	} {
		p, mixer := withRuntime(t)
		asked := false
		p.c.End = func(types.NamespacedName, types.UID) bool { asked = true; return true }
		p.lostStore = errors.New("the store is another one")
		lose(p, mixer)
		assert.ErrorIs(t, p.once("mixer"), p.lostStore, name)
		assert.False(t, asked, name)
		p.pod("unit-runtime-mixer")
	}
}

// Req: S-05
func TestTerminatingUnitIsAborted(t *testing.T) {
	for name, delete := range map[string]func(*plant, *v1alpha1.Unit){
		"namespace being deleted": func(p *plant, _ *v1alpha1.Unit) {
			going := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: ns, DeletionTimestamp: &metav1.Time{Time: p.clock.Now()}}}
			_, err := p.host.CoreV1().Namespaces().Update(context.Background(), going, metav1.UpdateOptions{})
			require.NoError(p.t, err)
		},
		"Unit being deleted, with a finalizer": func(p *plant, mixer *v1alpha1.Unit) {
			mixer.DeletionTimestamp = &metav1.Time{Time: p.clock.Now()}
			p.put(mixer)
		},
	} {
		t.Run(name, func(t *testing.T) {
			p, mixer := withRuntime(t)
			var commands []v1alpha1.UnitCommandName
			p.ours.PrependReactor("create", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
				command := action.(clienttesting.CreateAction).GetObject().(*v1alpha1.UnitCommand)
				commands = append(commands, command.Spec.Command)
				return true, command, nil
			})
			going := mixer.DeepCopy()
			delete(p, going)
			require.NoError(t, p.once("mixer"))
			require.Equal(t, []v1alpha1.UnitCommandName{v1alpha1.CommandAbort}, commands)
			require.NotNil(t, p.pod("unit-runtime-mixer"))
			aborted := going.DeepCopy()
			aborted.Status.State = v1alpha1.UnitAborted
			p.put(aborted)
			commands = nil
			p.settle("mixer")
			assert.Empty(t, commands)

			p, mixer = withRuntime(t)
			delete(p, mixer.DeepCopy())
			p.clock.Step(runtimeapi.EndLimit)
			p.settle("mixer")
		})
	}
}

// Req: S-05
func TestTerminatingIdleUnitGetsNoCommand(t *testing.T) {
	for _, state := range []v1alpha1.UnitState{"", v1alpha1.UnitIdle, v1alpha1.UnitResetting} {
		p, mixer := withRuntime(t)
		p.ours.PrependReactor("create", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
			t.Errorf("have a command in state %q", state)
			return true, &v1alpha1.UnitCommand{}, nil
		})
		mixer = mixer.DeepCopy()
		mixer.Status.State = state
		mixer.DeletionTimestamp = &metav1.Time{Time: p.clock.Now()}
		p.put(mixer)
		assert.NoError(t, p.once("mixer"))
	}
}

// Req: S-05
func TestHoldDoesNotAwaitDeletedUnitsRuntime(t *testing.T) {
	for state, want := range map[v1alpha1.UnitState]int{v1alpha1.UnitIdle: 1, v1alpha1.UnitAborting: 2} {
		p, mixer := withRuntime(t)
		pod := p.pod("unit-runtime-mixer")
		pod.DeletionTimestamp = &metav1.Time{Time: p.clock.Now().Add(runtimeapi.EndLimit)}
		p.update(pod)
		p.writing = true
		mixer = mixer.DeepCopy()
		mixer.UID = "created-again"
		mixer.Status.State = state
		p.put(mixer)
		p.settle("mixer")
		pods, err := p.host.CoreV1().Pods(ns).List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err, state)
		assert.Len(t, pods.Items, want, state)
	}
}
