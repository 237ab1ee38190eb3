//go:build extended

package units

import (
	"errors"
	"testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// Req: R-05, U-02, U-03, U-04
func TestTwoScreensLoseNoInput(t *testing.T) {
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	var tags []v1alpha1.Tag
	for _, name := range []string{"a", "b", "c", "d"} {
		tags = append(tags, alarmingTag(name, 0, v1alpha1.AlarmLow))
	}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, tags...)
	s.ready(t, "mixing")
	browser.Run(t, "two-screens.mjs", s.consoleOfOperator(t, "operator"), map[string]func() error{
		"hot": d.setRegisters(0, 2100), "cool": d.setRegisters(0, 215),
		"kill": func() error { env.Installation.Kill(); return nil },
		"start": func() error {
			return errors.Join(env.Installation.StartServer(t.Context()), env.Installation.WaitAvailable(t.Context()))
		},
	})
}
