package driver_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/silence"
)

// Req: F-12
func TestReadsRecoverAlthoughChecksAreMalformed(t *testing.T) {
	var readErr error = &driver.Error{Reason: driver.ReasonConnectionLost, Err: errors.New("closed")}
	tracker := silence.NewTracker(silence.Device{
		Timeout: time.Second,
		Read: func(_ context.Context, channels []driver.Channel) ([]driver.Sample, error) {
			return make([]driver.Sample, len(channels)), readErr
		},
		Check: func(context.Context) (driver.Answer, error) {
			return driver.Answer{}, &driver.Error{Reason: driver.ReasonProtocolError, Err: errors.New("wrong service")}
		},
	})
	channels := []driver.Channel{{Address: "Level"}}
	_, err := tracker.Read(t.Context(), channels)
	require.Error(t, err)

	readErr = nil
	_, err = tracker.Read(t.Context(), channels)
	require.NoError(t, err)
}

// Req: F-12
func TestLongWaitForLineDoesNotDelayRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var readErr error = &driver.Error{Reason: driver.ReasonTimeout, Err: errors.New("no response")}
		tracker := silence.NewTracker(silence.Device{
			Timeout: time.Second,
			Read: func(_ context.Context, channels []driver.Channel) ([]driver.Sample, error) {
				if readErr != nil {
					time.Sleep(20 * time.Second)
				}
				return make([]driver.Sample, len(channels)), readErr
			},
			Check: func(context.Context) (driver.Answer, error) { return driver.Answer{}, nil },
		})
		channels := []driver.Channel{{Address: "Level"}}
		_, _ = tracker.Read(t.Context(), channels)
		samples, err := tracker.Read(t.Context(), channels)
		require.NoError(t, err)
		require.NotNil(t, samples[0].Err)

		readErr = nil
		time.Sleep(10 * time.Second)
		samples, err = tracker.Read(t.Context(), channels)
		require.NoError(t, err)
		require.Nil(t, samples[0].Err)
	})
}
