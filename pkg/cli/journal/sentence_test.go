package journal

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/client"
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
	for want, r := range map[string]record{
		"RESTART with override: Refused: the lid is open. Reason: trial\uFFFD": {
			Type: "Command", Action: "RESTART", Override: true, Outcome: "Refused", Message: "the lid is open.", Reason: "trial\x1b",
		},
		"Running → Holding": {
			Type: "State", Action: "Holding", Unit: "mixer", Object: of("Unit", "mixer"), Changes: changed("state", "Running", "Holding"),
		},
		"Held by Interlock(overfill): level is 93": {Type: "Hold", Action: "Began", Subject: "Interlock(overfill)", Message: "level is 93"},
		"Also held by Operator":                    {Type: "Hold", Action: "CauseAdded", Subject: "Operator"},
		"Run B-1 ended":                            {Type: "Run", Action: "Ended", RunID: "B-1"},
		"Parameters: pump/speed = 30":              {Type: "Run", Action: "Parameters", Changes: changed("pump/speed", "", "30")},
		"Write pump/speed 30 → 40: Done":           {Type: "Write", Changes: changed("pump/speed", "30", "40"), Outcome: "Done"},
		"ControlModule tank updated: alarm.high 60 → (none)": {
			Type: "Edit", Action: "Updated", Object: of("ControlModule", "tank"), Changes: changed("alarm.high", "60", ""),
		},
		"Unit deleted": {Type: "Edit", Action: "Deleted", Unit: "mixer", Object: of("Unit", "mixer")},
		"Interlock overfill is bypassed until 2026-11-29 13:00:00": {Type: "Bypass", Action: "Began", Subject: "overfill", Until: until},
		"Interlock overfill is in effect again":                    {Type: "Bypass", Action: "Ended", Subject: "overfill"},
		"IOModule plc is out of service":                           {Type: "Bypass", Action: "Began", Object: of("IOModule", "plc")},
		"IOModule plc is in service again":                         {Type: "Bypass", Action: "Ended", Object: of("IOModule", "plc")},
		"IOModule plc Fault":                                       {Type: "Device", Action: "Fault", Object: of("IOModule", "plc")},
		"Alarm a/level (priority Low) began":                       {Type: "Alarm", Action: "Began", Subject: "a/level", Priority: "Low"},
		"TalosMachine m: Approved":                                 {Type: "Approval", Action: "Approved", Object: of("TalosMachine", "m")},
		"Kubeconfig until 2026-11-29 13:00:00":                     {Type: "Credential", Action: "Kubeconfig", Until: until},
		"Upgrade Draining (step Waiting → Draining)": {
			Type: "Machine", Action: "Draining", Subject: "Upgrade", Changes: changed("step", "Waiting", "Draining"),
		},
		"TalosCluster c: Failed: no space": {Type: "Backup", Action: "Failed", Object: of("TalosCluster", "c"), Message: "no space"},
		"Read the journal":                 {Type: "Export"},
		"Backup":                           {Type: "Backup"},
		"RECORDS MAY BE MISSING until 2026-11-29 13:00:00": {Type: "Gap", Until: until},
	} {
		assert.Equal(t, want, client.DescribeRecord(&r, time.FixedZone("CET", 3600)))
		types = append(types, string(r.Type))
	}
	assert.Subset(t, types, recordTypes())
}
