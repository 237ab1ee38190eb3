package panics

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func panicWithSecret() { panic("s3cret") }

func readBeyondEnd() { _ = strings.Fields("")[1] }

// Req: I-09, T-15
func TestErrorNamesFunctionWithoutValue(t *testing.T) {
	for name, call := range map[string]func(){"panicWithSecret": panicWithSecret, "readBeyondEnd": readBeyondEnd} {
		inGroup := func() {
			var g Group
			g.Go(call)
			g.Go(func() {})
			g.Wait()
		}
		for _, err := range []error{Try(call), Try(inGroup)} {
			require.True(t, Is(err), "%s: %v", name, err)
			assert.EqualError(t, err, "internal error in panics."+name, name)
			assert.NotContains(t, Stack(err), "s3cret", name)
		}
	}
}

func TestCatchReturnsOrdinaryErrors(t *testing.T) {
	err := Catch(func() error { return io.EOF })
	require.ErrorIs(t, err, io.EOF)
	assert.False(t, Is(err), err)
}
