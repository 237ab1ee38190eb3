package taloscluster

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
)

// restartOnPowerCut starts a server, and returns a function that switches it off with all machines. They return in a random order.
func (s *site) restartOnPowerCut(random *rand.Rand) func() {
	kill := s.launch()
	return func() {
		kill()
		s.timers.Go(func() {
			s.stop()
			// A machine that reboots would switch itself on.
			time.Sleep(bootTime + time.Second)
			for n := 1; n <= s.machines; n++ {
				s.switchOff(n)
				s.node(n).Reboot()
			}
			// 0 is the server.
			for _, n := range random.Perm(s.machines + 1) {
				time.Sleep(time.Duration(random.Int64N(int64(2 * time.Minute))))
				if n == 0 {
					s.launch()
				} else {
					s.switchOn(n)
				}
			}
		})
	}
}

// Req: A-06, L-02, L-11
//
//test:extended
func TestOperationsEndAfterAPowerCut(t *testing.T) {
	t.Parallel()
	for title, c := range map[string]struct {
		begin func(*site)
		await func(*site)
	}{
		"a change": {func(s *site) { s.label(2, "a") }, func(s *site) {
			s.pass(10 * time.Minute)
			// The change may have caused the reboot, so only a user repeats it.
			if s.machine(2).Status.Rollback != nil {
				s.repeatChange()
			}
			s.untilUpToDate()
		}},
		"a reboot": {
			func(s *site) { s.request(2, v1alpha1.OperationReboot) },
			func(s *site) { s.until("the reboot", func() bool { return s.machine(2).Status.Operation == nil }) },
		},
		"an upgrade": {(*site).upgrade, func(s *site) {
			s.untilPhase(v1alpha1.UpgradeComplete)
			s.expectUpgraded()
		}},
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(1, 2))
			atEachEffect(t, func(t *testing.T, arm func(*site, func())) {
				s := newSite(t, 1, 1, midTalos)
				s.setTalos(1, func(status *machine.Status) { status.TalosVersion = newTalos })
				cut := s.restartOnPowerCut(random)
				s.pass(time.Second)
				arm(s, cut)
				c.begin(s)
				c.await(s)
				s.pass(10 * time.Minute)
				for n := 1; n <= s.machines; n++ {
					s.expectInService(n)
					assert.Contains(t, s.condition(n, v1alpha1.ConditionReady), "True Ready")
					assert.Contains(t, s.condition(n, v1alpha1.ConditionDrifted), "False AsExpected")
				}
				assert.Nil(t, s.cluster().Status.Lock)
				assert.LessOrEqual(t, len(s.reboots()), 1)
			})
		})
	}
}
