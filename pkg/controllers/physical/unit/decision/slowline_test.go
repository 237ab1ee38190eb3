package decision

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: F-12
func TestMessagesOfSlowLineNameBothPeriods(t *testing.T) {
	for reason, reported := range map[string]runtimeapi.ModuleConnection{
		v1alpha1.ReasonValuesTooOld:     {Connected: true},
		v1alpha1.ReasonDeviceUnreadable: {Connected: true, Problem: runtimeapi.DeviceUnreadable},
	} {
		reported.Known = true
		reported.OldTags = "tank/level"
		m := Module{Name: "meter", found: true, state: v1alpha1.ModuleOnline}
		m.connection = connectionOf(reported)
		have, text := new(statusBuilder).healthOf(m)
		assert.Equal(t, reason, have)
		assert.Contains(t, text, "spec.probe.period, and the period of tags")
	}
}
