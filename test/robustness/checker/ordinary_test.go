package checker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

func TestOrdinaryRulesFindOnlyNeedlessStops(t *testing.T) {
	refusal := apierrors.NewBadRequest("refused")
	asked := func(err error) *script {
		s := newScript()
		event := history.Write{Tag: v1alpha1.TagWrite{Tag: "m/a", Value: "40"}}
		s.Writes = []history.Request[history.Write]{{Span: span(10, 11), Event: event, Err: err}}
		return s
	}
	written := func() *script { return asked(nil).record(10, devices.Write, 0, 40) }
	stopped := func() *script {
		return written().command(50, v1alpha1.CommandStop).record(50, devices.Write, 0, 5).state(51, v1alpha1.UnitStopped, yes)
	}
	fed := func(period, until, rise float64) *script {
		const point = 9
		s := newScript()
		s.Devices[0].Watchdogs = []int{point}
		for second := 0.0; second < until; second += period {
			s.record(second, devices.Write, point, 1+second*rise)
		}
		return s
	}
	latched := stopped()
	latched.Versions[len(latched.Versions)-1].Object.(*v1alpha1.Unit).Status.FailedStop = &v1alpha1.FailedStop{}
	refusedStart := newScript()
	refusedStart.Commands[0].Err = refusal

	for name, test := range map[string]expectation{
		"a write and a stop":           {stopped(), ""},
		"a repeated value":             {written().record(20, devices.Write, 0, 40), ""},
		"a hold in a gap":              {newScript().fault(10, 13, history.Unresponsive).state(12, v1alpha1.UnitHolding, no), Held},
		"a latch":                      {latched, Latched},
		"a safe value for a moment":    {written().record(20, devices.Write, 0, 5).record(20.01, devices.Write, 0, 40), Bumped},
		"an old value after a stop":    {stopped().record(60, devices.Write, 0, 40), Bumped},
		"a slow watchdog":              {fed(9, 100, 1), ""},
		"a watchdog that is too slow":  {fed(11, 100, 1), Expired},
		"a watchdog that ends":         {fed(1, 80, 1), Expired},
		"a watchdog that stands still": {fed(1, 100, 0), Expired},
		"a refused write":              {asked(refusal), Refused},
		"a write without an effect":    {asked(nil), Refused},
		"a refused command":            {refusedStart, Refused},
		"a command without an effect":  {newScript().command(50, v1alpha1.CommandStop), Refused},
	} {
		var broken string
		for _, violation := range CheckOrdinary(&test.script.History, time.Second) {
			broken += violation.Rule
		}
		assert.Equal(t, test.rule, broken, name)
	}
}
