package opcua

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

// Req: S-19
func TestOnlyKnownStatesAndModesHalt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, err := opcuatest.New(opcuatest.Options{Address: "127.0.0.1:0", Simatic: true})
		require.NoError(t, err)
		require.NoError(t, server.StartIn(&network))
		t.Cleanup(server.Stop)
		d := opened(t, testDriver(Options{}), Config{Endpoint: server.Endpoint(), SecurityPolicy: PolicyNone})
		for mode := int32(-1); mode < 40; mode++ {
			server.SetMode(mode)
			response, err := d.Check(t.Context())
			require.NoError(t, err)
			stopped := slices.Contains([]int32{1, 3, 4, 6, 10, 13, 15, 17}, mode)
			assert.Equal(t, stopped, response.Halted(), "mode %d", mode)
			assert.Equal(t, stopped, response.Reason == driver.ReasonProgramStopped, "mode %d", mode)
			assert.Equal(t, mode == 8 || mode == 9, response.Mode == driver.ModeRun, "mode %d", mode)
		}
		for state, halted := range map[ua.ServerState]bool{
			ua.ServerStateRunning: false, ua.ServerStateUnknown: false, ua.ServerStateNoConfiguration: true,
			ua.ServerStateSuspended: true, ua.ServerStateTest: true, ua.ServerStateCommunicationFault: true,
		} {
			server.SetState(state)
			response, err := d.Check(t.Context())
			require.NoError(t, err)
			assert.Equal(t, halted, response.Halted(), state)
		}
	})
}
