//go:build extended

package console

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// Req: U-02, U-03, U-05
func TestProblemsAreCompleteSentences(t *testing.T) {
	s := dayShift(t)
	const name = "clean-in-place-of-the-second-filling-line"
	s.add(t, unit(name, physical.UnitRunning, time.Hour),
		alarm("Unit "+name+" OutsideLimits "+name+"/pressure", physical.AlarmHigh, "Pressure is above 4 bar",
			strings.Repeat("Close the valve and call the shift leader. ", 6)),
		alarm("TalosMachine edge-1 Unreachable", physical.AlarmMedium, "edge-1 does not answer", "Check its power and network."),
		device("doser", "192.0.2.80", physical.ModuleFault, "CredentialsNotBound", time.Minute),
		s.equip(name, "doser",
			declared{name: "conductivity-of-the-return-flow", value: "3", quality: physical.QualityBad},
			declared{name: "pressure", value: "5", quality: physical.QualityBad, writable: true},
			declared{name: "temperature", value: "20", quality: physical.QualityBad}))
	s.tags[name][0].Reason = "Refused"
	s.tags[name][1].Reason = ""
	s.tags[name][1].Status = "Bad_SensorFailure"
	s.tags[name][0].Message = "Refused: connecting to 192.0.2.80:502: connect: connection refused"
	s.tags[name][1].Message = strings.Repeat("0123456789", 20)

	dead := &talos.TalosMachine{ObjectMeta: named("edge-1"), Spec: talos.TalosMachineSpec{Approved: new(true)}}
	dead.Status.Phase = talos.MachineRunning
	dead.Status.Conditions = []metav1.Condition{{
		Type: talos.ConditionReady, Status: metav1.ConditionUnknown, Reason: talos.ReasonUnreachable, LastTransitionTime: *ago(time.Minute),
	}}
	cluster := &talos.TalosCluster{ObjectMeta: named("plant")}
	cluster.Status.Discovery = &talos.DiscoveryStatus{
		CompletedAt: ago(time.Minute), Candidates: 254, Answered: 5,
		Weak: []talos.WeakCandidate{{Address: "192.0.2.7", Missing: []string{"serial"}, Hint: "set the serial number in the firmware"}},
		Collisions: []talos.IdentityCollision{{
			Address: "192.0.2.8", Reason: talos.FindingIdentityCollision, MachineName: "3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c01",
			Identity: talos.MachineIdentity{Serial: "ADV9000001"}, Message: "the serial number differs", SeenAt: ago(time.Minute),
		}},
	}
	s.add(t, dead, cluster)
	browser.Run(t, "problems.mjs", s.serve(t), nil)
}
