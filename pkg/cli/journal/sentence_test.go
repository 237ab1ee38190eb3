package journal

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

type record = v1alpha1.JournalRecord

func changed(field, from, to string) []v1alpha1.RecordChange {
	return []v1alpha1.RecordChange{{Field: field, From: from, To: to}}
}

func of(kind, name string) *v1alpha1.RecordObject {
	return &v1alpha1.RecordObject{Kind: kind, Name: name}
}

func ago(d time.Duration) metav1.MicroTime { return metav1.NewMicroTime(plugintest.Now().Add(-d)) }

// Req: R-04
func TestEachTypeHasASentence(t *testing.T) {
	until := new(ago(0))
	var types []string
	for _, r := range []record{
		{Type: "Command", Action: "RESTART", Override: true, Outcome: "Refused", Message: "the lid is open.", Reason: "trial\x1b"},
		{Type: "State", Action: "Holding", Unit: "mixer", Object: of("Unit", "mixer"), Changes: changed("state", "Running", "Holding")},
		{Type: "Hold", Action: "Began", Subject: "Interlock(overfill)", Message: "interlock overfill: level is 93"},
		{Type: "Hold", Action: "CauseAdded", Subject: "Operator"},
		{Type: "Hold", Action: "CauseAdded", Subject: "Device(plc)", Message: "plc is Fault"},
		{Type: "Run", Action: "Began", RunID: "R-1", Subject: "B-1"},
		{Type: "Run", Action: "Ended", RunID: "R-1", Subject: "Complete"},
		{Type: "Alarm", Action: "Began", Priority: "High", Message: "Code – above 0", Changes: changed("hp/code", "", "14 (No flow)")},
		{Type: "Run", Action: "Rules", Changes: changed("interlock overfill", "", "tank/level is above 90")},
		{Type: "Run", Action: "Result", Outcome: "Complete", Message: "pump/dosed is above 40", Changes: changed("pump/dosed", "", "41 l")},
		{Type: "Interlock", Action: "Tripped", Subject: "overfill", Message: "tank/level is 93, above 90"},
		{Type: "Interlock", Action: "Tripped", Subject: "overfill", Outcome: "BadQuality", Count: 12, Until: until},
		{Type: "Interlock", Action: "Cleared", Subject: "overfill"},
		{Type: "Interlock", Action: "Disarmed", Subject: "dry-run", Message: "it is not checked in this state"},
		{Type: "Step", Action: "start", Outcome: "Done", Message: "write true to pump/on"},
		{Type: "Step", Action: "stop", Outcome: "Failed", Message: "wait until pump/flow is 0", OccurredAt: ago(time.Minute), Until: until},
		{Type: "Stop", Action: "SafeValues", Changes: changed("pump/on", "", "false")},
		{
			Type: "Stop", Action: "SafeValues", Subject: "plc", Outcome: "Failed", Changes: changed("pump/on", "", "false"),
			Message: "pump/on: the device refused it: the CPU denies the access",
		},
		{Type: "Stop", Action: "Command", Outcome: "Done", Message: "write true to pump/stop", Count: 30, Until: until},
		{Type: "Stop", Action: "Command", Outcome: "Failed", Message: "write true to pump/stop: the device refused it: locked"},
		{Type: "Device", Action: "Fault", Subject: "plc"},
		{Type: "Edit", Action: "Created", Object: of("ControlModule", "tank"), Changes: changed("alarm.high", "", "60")},
		{Type: "Command", Action: "START", Outcome: "Refused", Count: 900, Until: until},
		{Type: "Write", Action: "Write", Outcome: "Done", Changes: changed("pump/speed", "80", "70"), Count: 100, Until: until},
		{Type: "Alarm", Action: "Began", Priority: "Medium", Message: "Mixing is held: overfill"},
		{Type: "Alarm", Action: "Began", Priority: "Low", Outcome: "Suppressed", Message: "Tank level has no value"},
		{Type: "Alarm", Action: "Suppressed", Message: "plc does not answer"},
		{Type: "Alarm", Action: "Shelved", Message: "plc does not answer", Until: until, Reason: "repair"},
		{Type: "Run", Action: "Parameters", Changes: changed("pump/speed", "", "30")},
		{Type: "Command", Action: "START", Subject: "Manual", Changes: changed("size", "", "40"), Outcome: "Done"},
		{Type: "Run", Action: "Parameters", Subject: "Manual", Changes: changed("size", "60", "40"), Until: until},
		{Type: "Hold", Action: "StopFailed", Subject: "pump/flow", Message: "pump/flow is 12, not below 1"},
		{Type: "Hold", Action: "Ended", Subject: "pump/flow"},
		{Type: "Write", Changes: changed("pump/speed", "30", "40"), Outcome: "Done"},
		{Type: "Edit", Action: "Updated", Object: of("ControlModule", "tank"), Changes: changed("alarm.high", "60", "")},
		{Type: "Edit", Action: "Deleted", Unit: "mixer", Object: of("Unit", "mixer")},
		{Type: "Override", Action: "Began", Subject: "Bypass overfill", Until: until, Unit: "mixer", Object: of("Unit", "mixer")},
		{Type: "Override", Action: "Ended", Subject: "Bypass overfill", Message: "the condition was changed"},
		{Type: "Override", Action: "Began", Subject: "Unlock Ada King", Until: until, Reason: "change 1042"},
		{Type: "Override", Action: "Ended", Subject: "Unlock Ada King", Message: "expired"},
		{Type: "Override", Action: "Began", Subject: "OutOfService", Unit: "mixer", Object: of("IOModule", "plc")},
		{Type: "Override", Action: "Ended", Subject: "OutOfService", Object: of("IOModule", "plc")},
		{Type: "Device", Action: "Fault", Object: of("IOModule", "plc")},
		{Type: "Alarm", Action: "Began", Subject: "a/level", Priority: "Low"},
		{Type: "Approval", Action: "Approved", Object: of("TalosMachine", "4c4c4544"), Subject: "mixer-1"},
		{Type: "Credential", Action: "Kubeconfig", Until: until},
		{Type: "Machine", Action: "Draining", Subject: "Upgrade", Changes: changed("step", "Waiting", "Draining")},
		{Type: "Backup", Action: "Failed", Object: of("TalosCluster", "c"), Message: "no space"},
		{Type: "Export"},
		{Type: "Backup"},
		{Type: "Gap", Until: until},
	} {
		golden.Record(t, fmt.Sprintf("%-10s  %-10s  %s", r.Type, r.Action, frontend.DescribeRecord(&r, time.FixedZone("CET", 3600))))
		types = append(types, string(r.Type))
	}
	assert.Subset(t, types, recordTypes())
}
