package talosrules

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/scalar"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: A-04, L-01
func TestUpgradeNeedsFullVersion(t *testing.T) {
	const field = "spec.upgrade.talosVersion"
	for version, want := range map[string]string{"v1.13.9": "", "v1.14.0-rc.1": "", "v1.13": field, "1.13.9": field, "v1.13.9/x": field} {
		t.Run(version, func(t *testing.T) {
			c := cluster()
			c.Spec.Upgrade.TalosVersion = version
			check(t, ValidateTalosCluster(c), want)
		})
	}
}

// Req: A-04, L-01
func TestMaintenanceWindows(t *testing.T) {
	for _, tc := range []struct {
		start  string
		length time.Duration
		zone   string
		days   []talos.Weekday
		field  string
	}{
		{"00:00", 10 * time.Minute, "", nil, ""},
		{"23:59", 168 * time.Hour, "Europe/Berlin", []talos.Weekday{"Saturday", "Sunday"}, ""},
		{"24:00", time.Hour, "", nil, "start"},
		{"2:30", time.Hour, "", nil, "start"},
		{"02:30", 0, "", nil, "duration"},
		{"02:30", 10*time.Minute - time.Second, "", nil, "duration"},
		{"02:30", 168*time.Hour + time.Second, "", nil, "duration"},
		{"02:30", time.Hour, "Berlin", nil, "timeZone"},
		{"02:30", time.Hour, "Local", nil, "timeZone"},
		{"02:30", time.Hour, "../../../etc/passwd", nil, "timeZone"},
		{"02:30", time.Hour, "", []talos.Weekday{"Sunday", "Sunday"}, "days[1]"},
	} {
		c := cluster()
		c.Spec.Upgrade.Windows = []talos.MaintenanceWindow{
			{Start: tc.start, Duration: scalar.Duration{Duration: tc.length}, TimeZone: tc.zone, Days: tc.days},
		}
		if tc.field != "" {
			tc.field = "spec.upgrade.windows[0]." + tc.field
		}
		check(t, ValidateTalosClusterUpdate(c, cluster()), tc.field)
	}
}

// Req: L-03
func TestUsersCannotSetMaintenanceLabel(t *testing.T) {
	machine := approved()
	machine.Spec.NodeLabels = map[string]string{talos.MaintenanceLabel: "true"}
	checkMachine(t, machine, "spec.nodeLabels["+talos.MaintenanceLabel+"]")
}

// Req: L-13
func TestContractIsNeverLowered(t *testing.T) {
	old := cluster()
	old.Spec.VersionContract = "v1.13.9"
	for contract, allowed := range map[string]bool{
		"v1.13": true, "v1.13.2": true, "v1.14.0-alpha.1": true, "v1.12.99": false, "v1.9": false,
	} {
		changed := cluster()
		changed.Spec.VersionContract = contract
		assert.Equal(t, allowed, len(ValidateTalosClusterUpdate(changed, old)) == 0, contract)
	}
}
