package backup

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// Req: L-07
func TestHangingVolumeDoesNotBlockTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := unlessHanging(ctx, func() error {
			<-t.Context().Done()
			return nil
		})
		assert.ErrorIs(t, err, context.DeadlineExceeded)
	})
}
