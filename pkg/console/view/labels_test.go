package view

import (
	"testing"

	"github.com/stretchr/testify/assert"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
)

// Req: U-02
func TestSentencesHaveNamesAndNoDescriptions(t *testing.T) {
	part := wire("mixing", "PT101_PV", "P1", "P2", "plain")
	for i := range part.Spec.Tags {
		part.Spec.Tags[i].IOModuleRef.Name = "io"
	}
	part.Spec.Tags[0].Description = "Pressure"
	part.Spec.Tags[1].Description = "Pump"
	part.Spec.Tags[2].Description = "Pump"
	unit := mixer("mixing", func(u *physical.Unit) {
		u.Spec.CompleteWhen = &physical.CompleteWhen{TagCondition: physical.TagCondition{Tag: "mixing/P1", In: []string{"false"}}}
	})
	s := plantOf(unit, part, device("io", "192.0.2.1:502", physical.ModuleOnline, ""),
		raised("held", "Unit/mixing", high, func(a *physical.Alarm) { a.Status.Details = "mixing/plain or mixing/PT101_PV" }))

	head := unitHeadOf(s, alarmsOf(s), "mixing", now)
	assert.Equal(t, &Condition{Tag: "mixing/P1", Condition: "mixing/P1 is Off"}, head.Completion)
	assert.Equal(t, "mixing/plain or mixing/PT101_PV.", head.Alarms[0].Details)
	assert.Equal(t, "Pump (mixing/P1)", s.Declarations("mixing")[tagReference("mixing/P1")].Label)
	assert.Equal(t, []string{"false"}, unit.Spec.CompleteWhen.In, "the Unit of the snapshot has changed")
}

// Req: U-02
func TestBoolsHaveWords(t *testing.T) {
	type declaration = snapshot.Declaration
	for name, test := range map[string]struct {
		declared declaration
		text     string
		texts    map[string]string
	}{
		"bool":               {declaration{Type: physical.DataTypeBool}, "On", map[string]string{"0": "Off", "1": "On"}},
		"type of the device": {declaration{}, "On", map[string]string{"0": "Off", "1": "On"}},
		"one declared text":  {declaration{Texts: map[string]string{"1": "Open"}}, "Open", map[string]string{"0": "Off", "1": "Open"}},
		"string":             {declaration{Type: physical.DataTypeString}, "", nil},
	} {
		key := tagReference("mixing/valve")
		rows := tagRows(map[physical.TagReference]physical.TagValue{key: {Value: new("true")}},
			map[physical.TagReference]declaration{key: test.declared})
		assert.Equal(t, test.text, rows[0].Text, name)
		assert.Equal(t, test.texts, rows[0].Texts, name)
	}
}

// Req: I-16
func TestOnlyTheJournalShowsAccountsOfStations(t *testing.T) {
	const account = "system:serviceaccount:site-a:station-desk.operator"
	alarm := alarmsOf(plantOf(raised("held", "Unit/mixing", high, func(a *physical.Alarm) {
		a.Status.Acknowledgement = &physical.AlarmAcknowledgement{Actor: account}
		a.Status.Shelf = &physical.AlarmShelf{Actor: account}
	}))).list[0]
	assert.Equal(t, "Station desk", alarm.Acknowledged.User)
	assert.Equal(t, "Station desk", alarm.Shelved.User)

	listed := Records{Items: []physical.JournalRecord{{Actor: account}}}
	assert.Equal(t, "Station desk", historyOf(&physical.Unit{}, listed, Records{}, Records{}, now).Entries[0].UserLabel)
	_, entries := journalOf(listed, nil, Filter{}, now.Location())
	assert.Equal(t, account, entries[0].User, "the filter needs the exact name")
}
