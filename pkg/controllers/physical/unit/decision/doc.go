// Package decision has the rules for Units as pure functions. It has no lock, cache, clock or I/O: the package unit passes in all facts.
//
// Begin with testdata/scenarios, which describes the rules in plain words. Then read Decide, which lists the steps from the Facts to the
// next status, and DesiredStateOf, which turns the stored status into the desired state for the runtime.
// Tag alarms change no state. They belong to the controller alarm.
//
// docs/glossary.md defines blocker, local decision, permissive and hold plan. In addition:
//   - The automatic form of a command executes the Unit's sequence. The manual form does not.
//   - The outlook is the runtime's summary of its last readings.
//   - Equipment is supervised if the Unit relies on it for its stop. A device that is out of service is not.
//   - An episode is one hold with all its causes.
package decision
