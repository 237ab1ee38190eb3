package unit

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/klog/v2/ktesting"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

func TestCommandsHoldsAndAlarmsAreLoggedOnce(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.log = ktesting.NewLogger(t, ktesting.NewConfig(ktesting.BufferLogs(true), ktesting.Verbosity(0)))
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("mixer", isa88.Running, "flow")
		p.lead()
		for _, step := range []func(){
			func() { p.raise("mixer", alarm("pressure")) },
			func() { p.raise("mixer", alarm("pressure"), alarm("level")) },
			func() { p.send("mixer", v1alpha1.CommandHold, false) },
			func() { p.module("flow", v1alpha1.ModuleFault) },
			func() { p.send("mixer", v1alpha1.CommandRestart, false) },
			func() { p.raise("mixer", alarm("level")) },
		} {
			step()
			time.Sleep(2 * alarmPause)
		}
		log := p.log.GetSink().(ktesting.Underlier).GetBuffer().String()
		for _, want := range [][2]string{
			{"Alarm began", `tag="tank/pressure" reason="above 80 bar"`},
			{"Alarm began", `tag="tank/level"`},
			{"Alarm ended", `tag="tank/`},
			{"Command finished", `command="HOLD" id="id" user="alice" reason="batch 7" outcome="Done"`},
			{"Command finished", `outcome="Refused" message="flow is Fault`},
			{"Hold", `cause="Operator" causedBy="alice" reason="HOLD by alice: batch 7"`},
			{"Hold", `cause="Device" causedBy="flow"`},
		} {
			count := 0
			for line := range strings.Lines(log) {
				if strings.Contains(line, want[0]) && strings.Contains(line, want[1]) {
					count++
				}
			}
			assert.Equal(t, 1, count, "%q", want)
		}
	})
}
