package view

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/access"
)

// Req: F-08, U-02
func TestScansShowWhatTheyFound(t *testing.T) {
	scan := func(name string, status physical.DeviceScanStatus) *physical.DeviceScan {
		return &physical.DeviceScan{ObjectMeta: named(name), Status: status}
	}
	old := plugintest.Found()
	old.StartedAt = plugintest.Ago(time.Hour)
	s := plantOf(
		scan("old", old), scan("new", plugintest.Found()),
		scan("failed", physical.DeviceScanStatus{
			Phase: physical.ScanFailed, StartedAt: plugintest.Ago(2 * time.Hour), Tried: 7, Message: "The scan was interrupted",
		}), scan("waits", physical.DeviceScanStatus{}),
	)
	s.Permissions = access.Permissions{}
	rows := scanRows(s)
	have := names(rows, func(row ScanRow) string { return fmt.Sprintf("%s %s: %s", row.Name, row.Phase, row.What) })
	want := []string{
		"new Complete: Devices that responded: 5. Addresses tried: 256. Without an IOModule: 4.",
		"old Complete: Devices that responded: 5. Addresses tried: 256. Without an IOModule: 4.",
		"failed Failed: The scan was interrupted. Addresses tried: 7.", "waits Pending: ",
	}
	assert.Equal(t, fmt.Sprint(want), fmt.Sprint(have))
	assert.False(t, rows[0].MayAdd)
	found := fmt.Sprintf("%+v", rows[0].Devices[:3])
	assert.Equal(t,
		"[{Name:192.0.2.7:502/1 Protocol:modbus Product:Example EM 100/A Profile:em-100 Module:} {Name:192.0.2.7:502/3 Protocol:modbus "+
			"Product: Profile: Module:} {Name:192.0.2.70:502/1 Protocol:modbus Product: Profile: Module:pump}]", found)
}
