package taloscluster

import (
	"fmt"
	"slices"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// checkKubePrismFindsServer returns a message if the change would leave any machine's KubePrism without an API server, and otherwise "".
func checkKubePrismFindsServer(s *observedState, m *member) string {
	before := s.cutOff(nil)
	for _, other := range s.cutOff(m) {
		switch {
		case slices.Contains(before, other):
		case other == m:
			return "the configuration is not sent: " + render.ReadyzRefused
		default:
			return fmt.Sprintf("the configuration is not sent: %s. Then reboot %s first", render.ReadyzRefused, other.title())
		}
	}
	return ""
}

// cutOff returns the machines whose KubePrism finds no API server after one machine has got its desired configuration. changed may be nil.
func (s *observedState) cutOff(changed *member) []*member {
	readyzOf := func(m *member) render.Readyz {
		// If the server cannot read a machine's configuration, the desired one is the best information.
		if m == changed || m.running.hash == "" {
			return m.desired.summary.Readyz
		}
		return m.running.summary.Readyz
	}
	controlPlanes := xslices.Map(s.where(func(m *member) bool { return m.managed() && m.controlPlane() }), readyzOf)
	return s.where(func(m *member) bool { return m.managed() && readyzOf(m).IsCutOff(controlPlanes...) })
}
