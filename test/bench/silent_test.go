package bench

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const (
	// silentDevices is the number of devices in another namespace that stop answering at the same time, as behind a
	// broken switch.
	silentDevices = 1500
	// besideFaults is the number of devices that are lost before the other devices are silent, and again while they
	// are.
	besideFaults = 50
	deadNet      = 120
	besideNet    = 126
)

// BenchmarkHoldBesideSilentDevices measures the time from the loss of a device until a watch through the aggregator
// shows its Unit as Holding: first without other faults, then while 1,500 devices of another namespace are silent.
//
// Req: S-09
func BenchmarkHoldBesideSilentDevices(b *testing.B) {
	devices := startDevices(b, besideNet, 2*besideFaults)
	site := namespace(b)
	nameOf := func(i int) string { return fmt.Sprintf("own-%03d", i) }
	createModules(b, site, len(devices), func(i int) *v1alpha1.IOModule {
		return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: nameOf(i)}, Spec: modbusSpec(devices[i])}
	})
	client := env.Admin(b).PhysicalV1alpha1()
	require.NoError(b, inParallel(b.Context(), 0, len(devices), func(ctx context.Context, i int) error {
		if err := createUnit(ctx, client, site, nameOf(i), nameOf(i)); err != nil {
			return err
		}
		return start(ctx, client, site, nameOf(i))
	}))
	waitUntilIdle(b)

	follow := followHolds(b, site)
	// lose stops ten devices per second. For each Unit, it returns the time from the loss and from the probe's
	// timestamp.
	lose := func(from int) (ofLoss, ofVerdict []time.Duration) {
		await := follow(b, besideFaults, besideFaults, func(module string) bool {
			return module >= nameOf(from) && module < nameOf(from+besideFaults)
		})
		lost := map[string]time.Time{}
		for i := from; i < from+besideFaults; i++ {
			lost[nameOf(i)] = time.Now()
			devices[i].Stop()
			time.Sleep(faultGap)
		}
		verdicts, _, holds := await()
		for name, at := range lost {
			ofLoss = append(ofLoss, holds[name].Sub(at))
			ofVerdict = append(ofVerdict, holds[name].Sub(verdicts[name]))
		}
		return ofLoss, ofVerdict
	}
	alone, aloneOfVerdict := lose(0)

	silent := startDevices(b, deadNet, silentDevices)
	neighbour := namespace(b)
	createModules(b, neighbour, silentDevices, func(i int) *v1alpha1.IOModule {
		return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("silent-%04d", i)}, Spec: modbusSpec(silent[i])}
	})
	for _, device := range silent {
		device.Blackhole(true)
	}
	beside, besideOfVerdict := lose(besideFaults)
	harness.Within(time.Minute).Until(b, func() string {
		list, err := client.IOModules(neighbour).List(b.Context(), metav1.ListOptions{})
		if err != nil {
			return err.Error()
		}
		for _, module := range list.Items {
			if module.Status.State != v1alpha1.ModuleFault {
				return fmt.Sprintf("module %s of a silent device is %q %q", module.Name, module.Status.State, module.Status.Reason)
			}
		}
		return ""
	})

	peerRow(b, "lost device to Holding beside 1,500 silent devices, p99", milliseconds(beside, 0.99), "ms",
		"without", milliseconds(alone, 0.99), atMost(1.2))
	report(b, milliseconds(aloneOfVerdict, 0.99), "ms-p99-of-verdict-alone", "")
	report(b, milliseconds(besideOfVerdict, 0.99), "ms-p99-of-verdict", "")
}
