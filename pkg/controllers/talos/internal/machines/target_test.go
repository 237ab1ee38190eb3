package machines

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: T-02
func TestTargetHasApidPort(t *testing.T) {
	assert.Equal(t, "192.0.2.1:50000", Target(netip.MustParseAddr("192.0.2.1")))
}
