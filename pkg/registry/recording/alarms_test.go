package recording

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// storedAlarms is a store of Alarms that can only list.
type storedAlarms struct {
	storage.Interface
	items []physical.Alarm
	err   error
}

func (s storedAlarms) GetList(_ context.Context, _ string, _ storage.ListOptions, out runtime.Object) error {
	out.(*physical.AlarmList).Items = s.items
	return s.err
}

// alarmOf returns an active Alarm. Its source and its consequences have the form KIND/NAME.
func alarmOf(source string, consequences ...string) *physical.Alarm {
	spec := func(text string) physical.AlarmSpec {
		kind, name, _ := strings.Cut(text, "/")
		return physical.AlarmSpec{Kind: kind, Name: name}
	}
	alarm := &physical.Alarm{Spec: spec(source), Status: physical.AlarmStatus{OccurrenceID: "1"}}
	for _, consequence := range consequences {
		alarm.Status.Consequences = append(alarm.Status.Consequences, physical.AlarmConsequence{Source: spec(consequence)})
	}
	return alarm
}

func withStatus(alarm *physical.Alarm, edit func(*physical.AlarmStatus)) *physical.Alarm {
	edit(&alarm.Status)
	return alarm
}

func returned(s *physical.AlarmStatus)     { s.ReturnedAt = new(metav1.Now()) }
func shelved(s *physical.AlarmStatus)      { s.Shelf = &physical.AlarmShelf{} }
func acknowledged(s *physical.AlarmStatus) { s.Acknowledgement = &physical.AlarmAcknowledgement{} }

// plantWithSharedDevice has the Units done and mixer on the device plc, and the Unit other on the device meter.
func plantWithSharedDevice() *fixture {
	return newPlant(device("plc", "10.0.0.1"), device("meter", "10.0.0.2"),
		member("done", "plc"), member("mixer", "plc"), member("other", "meter"))
}

// alarmRecords returns action, object, Unit and run of the records of alarms and gaps.
func (f *fixture) alarmRecords() string {
	var lines []string
	for _, r := range f.journal.records {
		if r.Type == physical.RecordAlarm || r.Type == physical.RecordGap {
			lines = append(lines, r.Action+" "+r.Object.Name+" "+r.Unit+"/"+r.RunID)
		}
	}
	return strings.Join(lines, ", ")
}

// Req: R-07
func TestAlarmIsRecordedForEachAffectedUnit(t *testing.T) {
	const plc, node = "IOModule/plc", "Controller/node"
	for name, test := range map[string]struct {
		old, updated runtime.Object
		want         string
	}{
		"a device holds a Unit": {nil, alarmOf(plc, "Unit/mixer"), "Began plc done/, Began plc mixer/run-of-mixer"},
		"it holds it later":     {alarmOf(plc), alarmOf(plc, "Unit/mixer"), ""},
		"it ends":               {alarmOf(plc), withStatus(alarmOf(plc), returned), "Ended plc done/, Ended plc mixer/run-of-mixer"},
		"it is suppressed":      {alarmOf("IOModule/meter"), nil, "Suppressed meter other/run-of-other"},
		"it is acknowledged":    {alarmOf("Unit/done"), withStatus(alarmOf("Unit/done"), acknowledged), "Acknowledged done done/"},
		"an unused device":      {nil, alarmOf("IOModule/spare"), "Began spare /"},
		"a root cause":          {nil, alarmOf(node, "IOModule/meter"), "Began node other/run-of-other"},
		"a later consequence":   {alarmOf(node, plc), alarmOf(node, plc, "Unit/other"), "Active node other/run-of-other"},
		"a root cause ends":     {alarmOf(node, "Unit/other"), withStatus(alarmOf(node), returned), "Ended node other/run-of-other"},
	} {
		f := plantWithSharedDevice()
		f.stored(t, "server", test.old, test.updated)
		assert.Equal(t, test.want, f.alarmRecords(), name)
	}
}

// Req: R-07
func TestRunBeginsWithItsActiveAlarms(t *testing.T) {
	const own = "Active mixer mixer/B7"
	ofTag := alarmOf("Unit/mixer")
	ofTag.Spec.Tag = "tank/level"
	for name, test := range map[string]struct {
		alarm *physical.Alarm
		err   error
		want  string
	}{
		"of a tag":           {alarm: ofTag, want: own},
		"acknowledged":       {alarm: withStatus(alarmOf("Unit/mixer"), acknowledged), want: own},
		"shelved":            {alarm: withStatus(alarmOf("Unit/mixer"), shelved), want: own},
		"returned":           {alarm: withStatus(alarmOf("Unit/mixer"), returned)},
		"of its device":      {alarm: alarmOf("IOModule/plc"), want: "Active plc mixer/B7"},
		"suppressed":         {alarm: alarmOf("Controller/node", "Unit/mixer"), want: "Active node mixer/B7"},
		"of other equipment": {alarm: alarmOf("IOModule/meter", "Unit/other")},
		"unreadable":         {alarm: &physical.Alarm{}, err: errors.New("not ready"), want: "Unconfirmed mixer /"},
	} {
		f := plantWithSharedDevice()
		f.store.stores.alarms = storedAlarms{items: []physical.Alarm{*test.alarm}, err: test.err}
		running := f.unit.DeepCopy()
		assert.NoError(t, start(running))
		f.stored(t, "server", f.unit, running)
		assert.Equal(t, test.want, f.alarmRecords(), name)
	}
}
