package checker

// exitCodeNeedsSafeValues checks that the plugin ends with code 0 only if each output had its safe value while the plugin ran.
func exitCodeNeedsSafeValues(m *moment, u *unit, report suspect) {
	for _, command := range m.Commands {
		succeeded := command.Event.ByPlugin && command.Event.Unit == u.Name && command.Err == nil
		// After an edit, the Unit can have other outputs than the command had.
		if !succeeded || command.To.After(m.now) || m.edited(m.since(command.From)) {
			continue
		}
		for _, t := range u.declared.outputs {
			reached := m.hadSafeValue(t, command.Span) || (!t.readable() && m.served(t, command.Span))
			if !reached && !m.rebound(t.device) {
				report(0, "%s ends with code 0, but %s does not have its safe value %v", command.Event, t, t.hold)
			}
		}
	}
}
