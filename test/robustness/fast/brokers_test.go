package fast

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// The server is upgraded while the broker of an Idle Unit is away. The Unit is started while it has the alarm.
//
// Req, I-05
//
//test:extended
func TestAbsentBrokerDelaysOnlyTheUpgrade(t *testing.T) {
	const upgradeAt, startAt, disturbedAt = 90 * time.Second, 110 * time.Second, 130 * time.Second
	for name, tc := range map[string]struct {
		broker      string
		disturbance history.DisturbanceKind
		// The runtime moves within a minute after movesAt.
		movesAt    time.Duration
		alarmEnded bool
	}{
		"returns":      {broker: scenario.LateBroker, movesAt: scenario.LateBrokerDelay + 150*time.Second, alarmEnded: true},
		"stays away":   {broker: scenario.StalledBroker, movesAt: upgradeAt + time.Hour},
		"node drained": {broker: scenario.StalledBroker, disturbance: history.Drained, movesAt: disturbedAt},
		"pod deleted":  {broker: scenario.StalledBroker, disturbance: history.Deleted, movesAt: disturbedAt},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := scenario.Scenario{Plant: scenario.Moves()[0].Plant, Duration: tc.movesAt + time.Minute}
			s.Plant.Units = slices.Clone(s.Plant.Units)
			unit := &s.Plant.Units[0]
			unit.Publish = &v1alpha1.UnitPublish{Broker: "mqtt://" + tc.broker, Tags: []string{"*"}}
			s.Steps = []scenario.Step{
				{At: upgradeAt, For: 2 * time.Second, Event: history.Disturbance{Kind: history.Upgraded, Program: history.Server}},
				{At: startAt, Event: history.Command{Unit: unit.Name, Name: v1alpha1.CommandStart}},
			}
			if tc.disturbance != "" {
				event := history.Disturbance{Kind: tc.disturbance, Program: history.Runtime, Unit: unit.Name}
				s.Steps = append(s.Steps, scenario.Step{At: disturbedAt, For: 30 * time.Second, Event: event})
			}
			h, failures := run(t, s)
			for _, failure := range failures {
				t.Error(failure)
			}
			var status v1alpha1.UnitStatus
			var alarm v1alpha1.Alarm
			var movedAt, raisedAt time.Duration
			first := firstRuntime(h)
			for _, version := range h.Versions {
				switch object := version.Object.(type) {
				case *v1alpha1.Unit:
					status = object.Status
					assert.Nil(t, status.Hold)
					if movedAt == 0 && status.RuntimePodUID != "" && status.RuntimePodUID != first {
						movedAt = version.At.Sub(h.From)
					}
				case *v1alpha1.Alarm:
					assert.Equal(t, isa18.ReasonPublishingFailed, object.Spec.Reason)
					alarm = *object
					if raisedAt == 0 {
						raisedAt = version.At.Sub(h.From)
					}
				}
			}
			assert.Equal(t, v1alpha1.UnitRunning, status.State)
			assert.Greater(t, movedAt, tc.movesAt)
			assert.Less(t, raisedAt, upgradeAt)
			assert.EqualValues(t, 1, alarm.Status.Count, "neither the upgrade nor the move repeats the alarm")
			assert.Equal(t, tc.alarmEnded, !alarm.Active())
		})
	}
}
