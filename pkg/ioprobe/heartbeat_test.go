package ioprobe

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// Req: E-09
func TestProbeShowsStillHeartbeatAsStoppedProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		var runs atomic.Bool
		var count atomic.Int32
		s.device("tcp://plc").read = func(context.Context, []driver.Channel) ([]driver.Sample, error) {
			if runs.Load() {
				count.Add(1)
			}
			return []driver.Sample{{Value: count.Load()}}, nil
		}
		s.apply(t, `{"name":"plc","uid":"1","generation":1,"spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://plc"},
			"probe":{"period":"1m"},"heartbeat":{"address":"input:0","dataType":"int32"}}}`)
		running := func(m probeapi.ModuleState) bool { return m.Reason == probeapi.ReasonConnected }
		stopped := func(m probeapi.ModuleState) bool { return m.Reason == string(driver.ReasonProgramStopped) }

		s.until(t, "plc", "online", online)
		assert.EqualValues(t, driver.ReasonNotMeasured, s.state(t, "plc").Reason)
		for range 2 {
			assert.Less(t, s.until(t, "plc", "stopped", stopped), 4500*time.Millisecond)
			state := s.state(t, "plc")
			assert.True(t, online(state))
			assert.Equal(t, driver.HealthFunctionCheck, state.Health)
			assert.False(t, state.ReportsMode, "a heartbeat is no mode")
			runs.Store(true)
			assert.Less(t, s.until(t, "plc", "running", running), 1500*time.Millisecond)
			assert.Equal(t, driver.HealthNormal, s.state(t, "plc").Health)
			runs.Store(false)
		}
	})
}
