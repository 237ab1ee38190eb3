package terminal

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/cli-runtime/pkg/genericiooptions"
)

// Req: A-08
func TestWarningOfTheServerIsPrintedOnce(t *testing.T) {
	streams, _, _, errOut := genericiooptions.NewTestIOStreams()
	term := New(streams)
	term.Warn("before the question")
	for _, text := range []string{"before the question", "100% new", "100% new"} {
		term.HandleWarningHeader(299, "-", text)
	}
	assert.Equal(t, "Warning: before the question\nWarning: 100% new\n", errOut.String())
}
