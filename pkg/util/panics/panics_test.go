package panics_test

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

func panicWithSecret() { panic("s3cret") }

func readBeyondEnd() { _ = strings.Fields("")[1] }

// Req: I-09, T-15
func TestErrorNamesFunctionWithoutValue(t *testing.T) {
	for name, call := range map[string]func(){"panicWithSecret": panicWithSecret, "readBeyondEnd": readBeyondEnd} {
		inGroup := func() {
			var g panics.Group
			g.Go(call)
			g.Go(func() {})
			g.Wait()
		}
		for _, err := range []error{panics.Try(call), panics.Try(inGroup)} {
			require.True(t, panics.Is(err), "%s: %v", name, err)
			assert.EqualError(t, err, "internal error in panics_test."+name, name)
			assert.NotContains(t, panics.Stack(err), "s3cret", name)
		}
	}
}

func TestCatchReturnsOrdinaryErrors(t *testing.T) {
	err := panics.Catch(func() error { return io.EOF })
	require.ErrorIs(t, err, io.EOF)
	assert.False(t, panics.Is(err), err)
}
