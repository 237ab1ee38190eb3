package plant

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/cli/validate"
	devices "github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/test/demo/plant/sandbox"
)

// Req: U-08
func TestFaultsReachSimulatedIOModules(t *testing.T) {
	objects, _, err := validate.Read(t.Context(), []string{"sandbox/testdata/plant.yaml"}, nil, io.Discard)
	require.NoError(t, err)
	sites, _, err := sandbox.SitesOf(objects)
	require.NoError(t, err)
	p, err := Start(Spec{}, nil)
	require.NoError(t, err)
	defer p.Close()
	sites, err = p.simulation.replace(sites)
	require.NoError(t, err)
	failing := func() (names []string) {
		for _, module := range sites[0].IOModules {
			client, err := devices.NewDrivers(devices.DialAll(driver.Dial), driver.NewConnectLimit(8), "", 1).Open(module.Spec)
			require.NoError(t, err)
			if answer, err := client.Check(t.Context()); err != nil || answer.Message != "" {
				names = append(names, module.Name)
			}
			client.Close()
		}
		return names
	}
	for _, c := range []struct {
		module, fault string
		want          []string
	}{
		{"drive", "exception", []string{"drive"}},
		{"drive", "closed", []string{"inverter", "drive"}},
		{"sim/server", "closed", []string{"server"}},
		{"logix", "closed", []string{"logix"}},
		{"logo", "stop", []string{"logo"}},
		{"logo", "halt", nil},
	} {
		require.NoError(t, p.Fault(c.module, c.fault))
		assert.Equal(t, c.want, failing(), "%s %s", c.module, c.fault)
		require.NoError(t, p.Heal(c.module))
	}
	assert.Error(t, p.Fault("inverter", "halt"), "it has no heartbeat")
}
