package notice

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func TestPrintableKeepsAllSpaces(t *testing.T) {
	assert.Equal(t, "valve 1\u00a05\u3000s", Printable("valve 1\u00a05\u3000s\x1b\n and more", len("valve 1 5 s")))
}

// A device would otherwise differ from its stored baseline.
func TestNameplateDropsUnusualSpaces(t *testing.T) {
	assert.Equal(t, "PM5 A", Nameplate(v1alpha1.DeviceIdentity{Product: "PM\u00a05 A"}).Product)
}
