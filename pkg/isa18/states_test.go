package isa18

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

type status = v1alpha1.AlarmStatus

func describe(s status) string {
	switch {
	case normal(s):
		return "Normal"
	case s.State == v1alpha1.AlarmShelved && s.ReturnedAt != nil:
		return "ShelvedEnded"
	default:
		return string(s.State)
	}
}

// Req: R-05
func TestEveryCellOfTheStateTable(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	until := now.Add(time.Hour)
	events := []func(status) status{
		func(s status) status { return Begin(s, "next", now) },
		func(s status) status { return End(s, now) },
		func(s status) status { return Acknowledge(s, "bob", "", now) },
		func(s status) status { return Shelve(s, "bob", "repair", until) },
		func(s status) status { return Unshelve(s, "bob", now) },
		func(s status) status { return Expire(s, until.Add(-time.Nanosecond)) },
		func(s status) status { return Expire(s, until) },
	}
	raised := Begin(status{}, "first", now)
	acknowledged := Acknowledge(raised, "alice", "seen", now)
	shelved := Shelve(acknowledged, "alice", "repair", until)
	for _, row := range []struct {
		from status
		// to has the states after begin, end, acknowledge, shelve, unshelve, a time before the end of the shelf, and its end.
		to string
	}{
		{End(acknowledged, now), "Unacknowledged Normal Normal ShelvedEnded Normal Normal Normal"},
		{raised, "Unacknowledged Returned Acknowledged Shelved Unacknowledged Unacknowledged Unacknowledged"},
		{acknowledged, "Unacknowledged Normal Acknowledged Shelved Acknowledged Acknowledged Acknowledged"},
		{End(raised, now), "Unacknowledged Returned Normal ShelvedEnded Returned Returned Returned"},
		{shelved, "Shelved ShelvedEnded Shelved Shelved Acknowledged Shelved Unacknowledged"},
		{End(shelved, now), "Shelved ShelvedEnded ShelvedEnded ShelvedEnded Normal ShelvedEnded Normal"},
	} {
		var got []string
		for _, event := range events {
			next := event(row.from)
			got = append(got, describe(next))
			assert.Equal(t, next.State == v1alpha1.AlarmShelved, next.Shelf != nil)
			if next.State == v1alpha1.AlarmUnacknowledged {
				assert.Nil(t, next.Acknowledgement)
			}
		}
		assert.Equal(t, row.to, strings.Join(got, " "), "from %s", describe(row.from))
	}
	assert.Equal(t, acknowledged, Acknowledge(acknowledged, "bob", "", until), "the first acknowledgement stays")
	assert.Equal(t, acknowledged, Acknowledge(acknowledged, "alice", "seen", until), "a repeated request changes nothing")
	assert.Equal(t, "again", Acknowledge(acknowledged, "bob", "again", until).Acknowledgement.Reason, "a new note is stored")
	assert.EqualValues(t, 2, Begin(End(raised, now), "next", now).Count)
	assert.EqualValues(t, 1, Begin(End(acknowledged, now), "next", now).Count)
}

func TestNamesAreReadable(t *testing.T) {
	for want, source := range map[string]v1alpha1.AlarmSpec{
		"mixing.held":                       {Name: "mixing", Reason: ReasonHeld},
		"plc-1.not-online":                  {Name: "plc-1", Reason: ReasonNotOnline},
		"mixing.overfill.interlock-tripped": {Name: "mixing", Interlock: "overfill", Reason: v1alpha1.ReasonInterlockTripped},
		"mixing.tank.level.high-high": {
			Name: "mixing", Tag: "tank/level", Reason: v1alpha1.ReasonOutsideLimits, Limit: v1alpha1.LimitHighHigh,
		},
	} {
		assert.Equal(t, want, Name(source))
	}
}

// Req: R-05
func TestEachSourceHasItsOwnValidName(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"a", "b", "A", ".", "-", "_", "ä", "held", strings.Repeat("a", 250)}
	text := func() string {
		var out string
		for range 1 + random.IntN(3) {
			out += pieces[random.IntN(len(pieces))]
		}
		return out
	}
	sources := map[string]v1alpha1.AlarmSpec{}
	for range 20_000 {
		source := []v1alpha1.AlarmSpec{
			{Name: text(), Reason: v1alpha1.ReasonNotSafe},
			{Name: text(), Reason: v1alpha1.ReasonNotSafe, Tag: text() + "/" + text()},
			{Name: text(), Reason: v1alpha1.ReasonValueLost, Tag: text() + "/" + text()},
			{Name: text(), Reason: ReasonInterlockBypassed, Interlock: text()},
		}[random.IntN(4)]
		name := Name(source)
		require.Empty(t, validation.IsDNS1123Subdomain(name), name)
		if other, taken := sources[name]; taken {
			require.Equal(t, other, source, name)
		}
		sources[name] = source
	}
}
