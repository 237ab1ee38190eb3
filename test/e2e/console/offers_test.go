//go:build extended

package console

import (
	"testing"
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// Req: U-03, E-13
func TestAdvisedStepsAreOffered(t *testing.T) {
	withdrawn := &talos.TalosMachine{ObjectMeta: named("edge-1"), Spec: talos.TalosMachineSpec{
		Role: talos.RoleControlPlane, Endpoint: "192.0.2.1", Install: &talos.MachineInstall{Disk: "/dev/sda"},
	}}
	withdrawn.Status.Phase = talos.MachineRunning
	withdrawn.Status.Configuration = &talos.MachineConfiguration{AppliedAt: ago(time.Hour)}
	rejected := &talos.TalosMachine{
		ObjectMeta: named("edge-2"), Spec: talos.TalosMachineSpec{Rejected: &talos.MachineRejection{Reason: "wrong cabinet"}},
	}
	press := unit("press", physical.UnitHeld, time.Minute)
	plugintest.StillMoves(press)
	browser.Run(t, "offers.mjs", newSite(withdrawn, rejected, press).serve(t), nil)
}
