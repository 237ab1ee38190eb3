//go:build extended

package units

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/browser"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// The ControlModule of the Unit has the name of the device, and an output.
//
// Req: F-07, U-03
func TestConsoleManifestAppliesAndReplacesNothing(t *testing.T) {
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1, func(spec *v1alpha1.IOModuleSpec) {
		spec.Channels[0].EngineeringUnit = "W"
		spec.Channels = append(
			spec.Channels,
			v1alpha1.Channel{
				Name:     "temperature-limit",
				Address:  "holding:1",
				DataType: v1alpha1.DataTypeUint16,
				Access:   v1alpha1.AccessWrite,
			},
		)
		for i := range 250 {
			spec.Channels = append(spec.Channels,
				v1alpha1.Channel{Name: fmt.Sprint("spare-", i), Address: temperature, DataType: v1alpha1.DataTypeUint16})
		}
	})
	s.addUnit(t, "pump", v1alpha1.UnitSpec{}, outputTag("speed", "pump", speed, "5"))
	s.ready(t, "pump")
	parts := s.client.PhysicalV1alpha1().ControlModules(s.name)
	before, err := parts.Get(t.Context(), "pump", metav1.GetOptions{})
	require.NoError(t, err)

	manifest := filepath.Join(t.TempDir(), "tags.yaml")
	t.Setenv("MANIFEST", manifest)
	browser.Run(t, "channels.mjs", browser.StartConsole(t, env.Plugin(t.Context(), s.name, "console")), map[string]func() error{
		"correct": func() error {
			_, err := env.Kubectl(t, "", "-n", s.name, "patch", "iomodule", "pump", "--type=json",
				"-p", `[{"op":"replace","path":"/spec/channels/0/engineeringUnit","value":"kW"}]`)
			return err
		},
	})
	env.MustKubectl(t, "", "apply", "-f", manifest)
	harness.Within(settleLimit).Until(t, func() string {
		read, err := s.units().ListTags(t.Context(), "pump", v1alpha1.TagListOptions{Tags: []string{"pump-2/*"}})
		if err != nil {
			return err.Error()
		}
		return testkit.Unless(len(read.Items) == 1 && read.Items[0].Quality == v1alpha1.QualityGood, "the tags are %+v", read.Items)
	})
	after, err := parts.Get(t.Context(), "pump", metav1.GetOptions{})
	require.NoError(t, err)
	assert.Equal(t, before.Spec, after.Spec)
}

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
