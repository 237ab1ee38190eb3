package taloscluster_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// Req: T-02
func TestTargetHasApidPort(t *testing.T) {
	assert.Equal(t, "192.0.2.1:50000", machines.Target(netip.MustParseAddr("192.0.2.1")))
}
