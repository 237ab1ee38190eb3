package unit

import (
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// fault makes a device Fault. The server learned of its failure some time ago.
func (p *plant) fault(name string, ago time.Duration, overrides ...v1alpha1.TimedOverride) {
	p.mu.Lock()
	p.detected[name] = time.Now().Add(-ago)
	p.mu.Unlock()
	since := metav1.NewTime(p.clock.Now()).Rfc3339Copy()
	p.store(moduleResource, &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name, Generation: 1},
		Status: v1alpha1.IOModuleStatus{
			State: v1alpha1.ModuleFault, LastTransitionTime: &since, ObservedGeneration: 1, TimedOverrides: overrides,
		},
	})
}

// Req: I-06
func TestLatencyOfHoldsCountsFromDetection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant(t)
		for _, module := range []string{"pump", "valve", "meter"} {
			p.module(module, v1alpha1.ModuleOnline)
		}
		p.unit("mixing", isa88.Running, "pump")
		p.unit("filling", isa88.Running, "pump")
		p.unit("idle", isa88.Idle, "pump")
		p.unit("cleaning", isa88.Running, "valve")
		p.unit("packing", isa88.Running, "meter")
		defer p.lead().crash()

		p.fault("pump", 300*time.Millisecond)
		p.want("mixing", isa88.Held)
		p.want("filling", isa88.Held)
		p.want("idle", isa88.Idle)
		p.send("cleaning", v1alpha1.CommandHold, false)
		p.want("cleaning", isa88.Held)
		// This hold comes an hour after the failure, as it should.
		until := metav1.NewTime(p.clock.Now().Add(time.Hour))
		p.fault("meter", 0, v1alpha1.TimedOverride{Type: v1alpha1.OverrideOutOfService, Until: until})
		p.want("packing", isa88.Running)
		time.Sleep(2 * time.Hour)
		p.want("packing", isa88.Held)

		page := httptest.NewRecorder()
		promhttp.HandlerFor(p.metrics, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		for _, want := range []string{
			`fieldplane_unit_hold_latency_seconds_bucket{le="0.25"} 0`,
			`fieldplane_unit_hold_latency_seconds_bucket{le="0.5"} 2`,
			`fieldplane_unit_hold_latency_seconds_count 2`,
			`fieldplane_unit_holds_total{cause="Device"} 3`,
			`fieldplane_unit_holds_total{cause="Operator"} 1`,
			`fieldplane_unit_holds_total{cause="System"} 0`,
		} {
			assert.Contains(t, page.Body.String(), want+"\n")
		}
	})
}
