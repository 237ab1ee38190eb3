package connection

import (
	"testing"

	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// TestMain defines -update, so that the flag works for all packages of the plugin.
func TestMain(m *testing.M) { golden.Main(m) }
