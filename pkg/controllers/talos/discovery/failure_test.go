package discovery

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// Req: I-09
func TestPanicsSkipNoOtherCandidate(t *testing.T) {
	var calls atomic.Int32
	err := panics.Try(func() {
		forEach(t.Context(), nil, make([]int, 2*Concurrency), func(context.Context, int) {
			calls.Add(1)
			panic("bug")
		})
	})
	assert.Error(t, err)
	assert.EqualValues(t, 2*Concurrency, calls.Load())
}
