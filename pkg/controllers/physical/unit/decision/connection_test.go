package decision

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: S-04
func TestBlockerNamesTheLimitOfConnections(t *testing.T) {
	for reason, mayBeLimit := range map[string]bool{
		"PathRejected": true, "Refused": true, "ConnectionLost": true, "TooManySessions": true, "HostUnreachable": false,
	} {
		for _, via := range []string{"", "probe"} {
			m := Module{Name: "plc", found: true, state: v1alpha1.ModuleOnline}
			m.setConnection(runtimeapi.ModuleConnection{Known: true, Reason: reason, Via: via})
			_, message := m.problem()
			if mayBeLimit && via == "" {
				assert.Contains(t, message, "maxConnections")
			} else {
				assert.NotContains(t, message, "maxConnections")
			}
		}
	}
}
