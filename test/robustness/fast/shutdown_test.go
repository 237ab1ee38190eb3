package fast

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	"github.com/fieldplane/fieldplane/test/robustness"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// withoutStandby is a cluster in which no pod can start during a disturbance of a runtime.
type withoutStandby struct{ *Cluster }

func (c withoutStandby) Disturb(ctx context.Context, d history.Disturbance) (end func(), err error) {
	if d.Program != history.Runtime {
		return c.Cluster.Disturb(ctx, d)
	}
	cordon := func(cordoned bool) {
		c.kubelet.locked(func() {
			for _, n := range c.kubelet.nodes {
				n.cordoned = cordoned
			}
		})
	}
	cordon(true)
	_, err = c.Cluster.Disturb(ctx, d)
	return func() { cordon(false) }, err
}

// Req: E-02, S-05, S-11
//
//test:extended
func TestHoldSequenceSucceedsAfterSIGTERM(t *testing.T) {
	const s = time.Second
	type shutdown struct {
		wait, holdBefore time.Duration
		standby          bool
		// busyServer freezes the server for a second, while the sequence ends.
		busyServer bool
		// pumpOff and mixerOff count from SIGTERM.
		pumpOff, mixerOff time.Duration
	}
	cases := []shutdown{
		{wait: 8 * s, pumpOff: 8 * s, mixerOff: 16 * s},
		{wait: 3 * s, pumpOff: 13 * s, mixerOff: 16 * s},
		{wait: time.Millisecond, pumpOff: 15 * s, mixerOff: 15 * s},
		{wait: 8 * s, busyServer: true, pumpOff: 8 * s, mixerOff: 16 * s},
		{wait: 8 * s, holdBefore: 2 * s, busyServer: true, pumpOff: -2 * s, mixerOff: 6 * s},
		{wait: 8 * s, holdBefore: 2 * s, standby: true, busyServer: true, pumpOff: -2 * s, mixerOff: 6 * s},
	}
	// A runtime reports its step down at its next tick, which can follow the last step at once.
	for early := time.Duration(0); early < unitruntime.WatchPeriod; early += 15 * time.Millisecond {
		cases = append(cases, shutdown{wait: 3 * s, holdBefore: s + early, pumpOff: -s, mixerOff: 2 * s})
	}
	for _, c := range cases {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				cluster := Start(t)
				var form robustness.Form = withoutStandby{cluster}
				if c.standby {
					form = cluster
				}
				story := scenario.Shutdown(c.wait, c.holdBefore)
				if c.busyServer {
					frozen := history.Disturbance{Kind: history.Frozen, Program: history.Server}
					story.Steps = append(story.Steps, scenario.Step{At: scenario.ShutdownAt + c.mixerOff - s/2, For: s, Event: frozen})
				}
				h, err := robustness.Run(t.Context(), form, story)
				require.NoError(t, err)
				saveRecord(t, h)
				signalAt := h.From.Add(scenario.ShutdownAt)
				assert.WithinDuration(t, signalAt.Add(c.pumpOff), switchedOff(h.Devices[0], equipment.Pump), s/2, "the pump")
				assert.WithinDuration(t, signalAt.Add(c.mixerOff), switchedOff(h.Devices[1], equipment.Mixer), s/2, "the mixer")
				var status v1alpha1.UnitStatus
				for _, version := range h.Versions {
					switch object := version.Object.(type) {
					case *v1alpha1.Unit:
						status = object.Status
					case *v1alpha1.Alarm:
						assert.NotEqual(t, v1alpha1.ReasonSequenceFailed, object.Spec.Reason, object.Status.Details)
					}
				}
				assert.Equal(t, v1alpha1.UnitHeld, status.State)
				assert.NotEqual(t, firstRuntime(h), status.RuntimePodUID)
				require.NotNil(t, status.Sequence)
				assert.Equal(t, v1alpha1.SequenceDone, status.Sequence.Phase, status.Sequence.Describe())
			})
		})
	}
}

// switchedOff returns the time of the first write that has switched a point off after it was on.
func switchedOff(device history.Device, point int) time.Time {
	wasOn := false
	for _, entry := range device.Record {
		if entry.Kind != devices.Write || entry.Point != point {
			continue
		}
		if wasOn && entry.Value == 0 {
			return entry.At
		}
		wasOn = entry.Value != 0
	}
	return time.Time{}
}
