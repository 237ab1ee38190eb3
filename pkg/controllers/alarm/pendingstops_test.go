package alarm

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: E-13
func TestOnlyOurOwnFaultsObstructPendingStop(t *testing.T) {
	const never, afterEdit, always = "never", "after an edit", "always"
	for want, reasons := range map[string][]driver.Reason{
		never: {driver.ReasonHostUnreachable},
		afterEdit: {
			driver.ReasonTimeout, driver.ReasonRefused, driver.ReasonConnectionLost, driver.ReasonUnitNotResponding,
			driver.ReasonPathRejected, driver.ReasonServerNotRunning,
		},
		always: {
			driver.ReasonConfigurationError, driver.ReasonNameResolutionFailed, driver.ReasonProtocolError, driver.ReasonTooManySessions,
			driver.ReasonCertificateUntrusted, driver.ReasonCertificateMissing, driver.ReasonCertificateUnusable,
			driver.ReasonClientCertificateRejected, driver.ReasonCredentialsRejected, driver.ReasonCredentialsNotBound,
			driver.ReasonInsecureAuthentication, driver.ReasonSecurityModeRejected, driver.ReasonProbeUnavailable, "OfANewerRuntime",
		},
	} {
		for _, reason := range reasons {
			lost := &runtimeapi.ModuleConnection{Known: true, Reason: string(reason)}
			module := &v1alpha1.IOModule{Status: v1alpha1.IOModuleStatus{State: v1alpha1.ModuleFault, Reason: string(reason)}}
			assert.Equal(t, want == always, obstacleAt(module, lost) != nil, reason)

			plantconfig.SetConnectionUnproven(&module.Status, 2, metav1.Now())
			assert.Equal(t, want != never, obstacleAt(module, lost) != nil, "%s after an edit", reason)
			assert.Nil(t, obstacleAt(module, &runtimeapi.ModuleConnection{Known: true, Responds: true, Reason: string(reason)}), reason)

			module.Status = v1alpha1.IOModuleStatus{State: v1alpha1.ModuleOnline}
			assert.NotNil(t, obstacleAt(module, lost), "%s, but the probe reaches the device", reason)
		}
	}
	absent := &v1alpha1.IOModule{Status: v1alpha1.IOModuleStatus{State: v1alpha1.ModuleFault, Reason: string(driver.ReasonHostUnreachable)}}
	plantconfig.SetConnectionUnproven(&absent.Status, 2, metav1.Now())
	assert.Nil(t, obstacleAt(absent, &runtimeapi.ModuleConnection{Known: true, Reason: string(driver.ReasonTimeout)}),
		"the runtime reports an absent host as a timeout")
}

// Req: E-13
func TestObstructedPendingStopRaisesNotSafe(t *testing.T) {
	off := runtimeapi.ModuleConnection{Name: "pump", Reason: string(driver.ReasonTimeout)}
	rejected := runtimeapi.ModuleConnection{Name: "pump", Reason: string(driver.ReasonCredentialsRejected)}
	replaced := runtimeapi.ModuleConnection{Name: "pump", Connected: true, Problem: runtimeapi.DeviceReplaced}
	reports := func(c runtimeapi.ModuleConnection) func(*plant) { return func(p *plant) { p.connect("mixing", c) } }
	runtime := func(change func(*runtimelink.Contact)) func(*plant) {
		return func(p *plant) { p.changeRuntime(site, "mixing", change) }
	}
	for name, c := range map[string]struct {
		begin func(*plant)
		wait  time.Duration
	}{
		"wrong password": {reports(rejected), settleDelay},
		"other identity": {reports(replaced), settleDelay},
		"only the probe": {func(p *plant) { p.setModule("pump", v1alpha1.ModuleOnline, "Connected") }, settleDelay},
		"no runtime":     {runtime(func(c *runtimelink.Contact) { c.InContact = false }), startGrace},
		"no IOModule":    {runtime(func(c *runtimelink.Contact) { c.Reported.Modules = nil }), startGrace},
	} {
		t.Run(name, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				const notSafe = "mixing.not-safe"
				p.addModule("pump", "192.0.2.1", "")
				p.addUnit(site, "mixing", "pump")
				onlyOff := func() {
					p.setModule("pump", v1alpha1.ModuleFault, off.Reason)
					p.connect("mixing", off)
					p.changeRuntime(site, "mixing", func(c *runtimelink.Contact) { c.InContact = true })
				}
				onlyOff()
				p.changeUnit(func(s *v1alpha1.UnitStatus) {
					s.State = v1alpha1.UnitIdle
					s.OutOfService = []v1alpha1.DeviceOutOfService{{Name: "pump", PendingStop: v1alpha1.PendingStopPending}}
				})
				p.wait(10 * time.Minute)
				require.Nil(t, p.alarm(notSafe), "the device is off")

				c.begin(p)
				p.wait(c.wait - time.Second)
				require.Nil(t, p.alarm(notSafe), "the cause may pass")
				p.wait(detectionDelay + 2*time.Second)
				require.NotNil(t, p.alarm(notSafe))
				occurrence := p.alarm(notSafe).Status.OccurrenceID

				p.stop()
				p.start()
				p.wait(2 * startGrace)
				assert.True(t, p.alarm(notSafe).Active(), "after a restart of the server")
				assert.Equal(t, occurrence, p.alarm(notSafe).Status.OccurrenceID)

				onlyOff()
				p.wait(2 * detectionDelay)
				assert.False(t, p.alarm(notSafe).Active(), "the cause has ended")
			})
		})
	}
}
