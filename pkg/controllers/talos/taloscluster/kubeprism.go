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
		if !slices.Contains(before, other) {
			return s.explainCutOff(m, other)
		}
	}
	return ""
}

// explainCutOff returns the message for a change that would cut a machine off. A pending change of another machine may be the fix.
func (s *observedState) explainCutOff(changed, affected *member) string {
	fixes := s.where(func(m *member) bool {
		desired := m.desired.summary.Readyz
		if changed != affected {
			return m == affected && !desired.Requests
		}
		return m != changed && m.managed() && m.controlPlane() && !desired.Refuses
	})
	if len(fixes) == 0 {
		return fmt.Sprintf("the configuration is not sent, because it cuts off %s. %s", affected.title(), render.ReadyzRefused)
	}
	return fmt.Sprintf("the change waits: KubePrism on %s would find no API server that allows anonymous /readyz. Reboot %s first",
		affected.title(), fixes[0].title())
}

// cutOff returns the machines whose KubePrism finds no API server after one machine has got its desired configuration. changed may be nil.
func (s *observedState) cutOff(changed *member) []*member {
	readyzOf := func(m *member) render.Readyz {
		readable := m.running.hash != ""
		switch {
		case m != changed && readable:
			return m.running.summary.Readyz
		case m == changed || m.Status.ConfigHash == m.desired.hash:
			return m.desired.summary.Readyz
		default:
			// The machine has an older configuration that the server cannot read. Assume the worst.
			return render.Readyz{Requests: true, Refuses: true}
		}
	}
	controlPlanes := xslices.Map(s.where(func(m *member) bool { return m.managed() && m.controlPlane() }), readyzOf)
	return s.where(func(m *member) bool { return m.managed() && readyzOf(m).IsCutOff(controlPlanes...) })
}
