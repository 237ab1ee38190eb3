package modbus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// The gateway finishes just as the request to a working unit times out, so the next reply is prompt. If the estimate stayed, that unit
// would time out after every check of the missing one.
//
// Req: F-12
func TestTimeoutOfWorkingUnitRaisesEstimateOfBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e endpoint
		missing := &unit{suspect: true, blockedFor: 2 * time.Second}
		timeOut := func(u *unit) {
			sent := time.Now()
			time.Sleep(e.busyFor() + time.Second)
			e.recordNoResponse(u, sent)
		}
		const gatewayWasBusy = false

		timeOut(missing)
		timeOut(&unit{responsive: true})
		e.endBacklog(gatewayWasBusy)
		assert.Equal(t, 3500*time.Millisecond, missing.blockedFor)

		timeOut(missing)
		e.endBacklog(gatewayWasBusy)
		assert.Equal(t, time.Second, missing.blockedFor, "after the gateway has become faster")
	})
}
