package review

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: T-20
func TestSummaryNamesTheCurrentPath(t *testing.T) {
	summary := Summary(&v1alpha1.TalosMachine{Status: v1alpha1.TalosMachineStatus{
		Approval: &v1alpha1.MachineApproval{InstallDisk: &v1alpha1.MachineDisk{Path: "/dev/sda", Serial: "SMALL"}},
		Hardware: &v1alpha1.MachineHardware{
			Disks: []v1alpha1.MachineDisk{{Path: "/dev/sda", Serial: "DATA"}, {Path: "/dev/sdb", Serial: "SMALL"}},
		},
	}})
	assert.Contains(t, summary, "/dev/sdb")
	assert.NotContains(t, summary, "/dev/sda")
}
