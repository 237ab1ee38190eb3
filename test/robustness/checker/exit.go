package checker

// exitCodeNeedsHoldValues checks that the plugin ends with code 0 only if each output had its hold value while the plugin ran.
func exitCodeNeedsHoldValues(m *moment, u *unit, report suspect) {
	for _, command := range m.Commands {
		succeeded := command.Event.ByPlugin && command.Event.Unit == u.Name && command.Err == nil
		// After an edit, the Unit can have other outputs than the command had.
		if !succeeded || command.To.After(m.now) || m.edited(m.since(command.From)) {
			continue
		}
		for _, t := range u.declared.outputs {
			reached := m.hadHoldValue(t, command.Span) || (!t.readable() && m.served(t, command.Span))
			if !reached && !m.rebound(t.device) {
				report(0, "%s ends with code 0, but %s does not have its hold value %v", command.Event, t, t.hold)
			}
		}
	}
}
