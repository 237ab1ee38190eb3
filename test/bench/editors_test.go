package bench

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const (
	editingClients = 100
	editedNet      = 132
)

// BenchmarkEditors measures the time from HOLD to the write at the device, while 100 clients of an editor rewrite an annotation:
// first that of another Unit, then that of the Unit that is held.
func BenchmarkEditors(b *testing.B) {
	client := env.Admin(b).PhysicalV1alpha1()
	name := namespace(b)
	site := &watchedSite{units: client.Units(name), names: []string{"held"}, devices: startChangingDevices(b, editedNet, 1)}
	site.devices[0].Unit(1).SetCoil(0, false)
	createModules(b, name, 1, func(int) *v1alpha1.IOModule {
		return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "plc"}, Spec: modbusSpec(site.devices[0])}
	})
	require.NoError(b, createUnit(b.Context(), client, name, "other", "plc"))
	_, err := client.ControlModules(name).Create(b.Context(), &v1alpha1.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Name: "valve"},
		Spec: v1alpha1.ControlModuleSpec{UnitRef: v1alpha1.UnitReference{Name: "held"}, Tags: []v1alpha1.Tag{{
			Name: "open", IOModuleRef: v1alpha1.IOModuleReference{Name: "plc"}, Address: "coil:0", DataType: v1alpha1.DataTypeBool,
			Access: v1alpha1.AccessReadWrite, HoldValue: ptr.To("false"),
		}}},
	}, metav1.CreateOptions{})
	require.NoError(b, err)
	_, err = site.units.Create(b.Context(), &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "held"}}, metav1.CreateOptions{})
	require.NoError(b, err)
	harness.GetUntil(b, time.Minute, "held", site.units.Get, func(unit *v1alpha1.Unit) string {
		return testkit.Unless(unit.Status.RuntimePodUID != "" && unit.Status.BlockerCount == 0, "has the blockers %v", unit.Status.Blockers)
	})
	site.command(b, v1alpha1.CommandStart, v1alpha1.UnitRunning)

	editor := env.Editor(b, name).PhysicalV1alpha1().Units(name)
	holdBeside := func(edited string) float64 {
		stop := edit(b, editor, edited)
		defer func() { report(b, stop(), "edits/s-of-"+edited, "") }()
		return milliseconds(site.holds(b), 0.5)
	}
	other := holdBeside("other")
	same := holdBeside("held")
	peerRow(b, "HOLD beside 100 clients that write its Unit, median", same, "ms", "another", other, atMost(2))
}

// edit starts the clients. Each write has a new value. stop returns the writes per second.
func edit(b *testing.B, units physicalclient.UnitInterface, name string) (stop func() float64) {
	ctx, cancel := context.WithCancel(b.Context())
	var editing sync.WaitGroup
	var values, stored atomic.Int64
	began := time.Now()
	for range editingClients {
		editing.Go(func() {
			for ctx.Err() == nil {
				patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"note":"%d"}}}`, values.Add(1))
				if _, err := units.Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{}); err == nil {
					stored.Add(1)
				}
			}
		})
	}
	return func() float64 {
		cancel()
		editing.Wait()
		assert.Positive(b, stored.Load(), "edits of %s", name)
		return float64(stored.Load()) / time.Since(began).Seconds()
	}
}
