package isa18

import "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"

// Problem is an active alarm that belongs to no object, such as a full budget. The leader asks for the problems every few seconds, so
// report a short one for at least 30 s. Its Alarm then stays until a user has acknowledged it.
type Problem struct {
	// Namespace gets an Alarm of the kind Namespace. Without one, the Alarm has the kind Server and is in the server's namespace.
	Namespace string
	// Reason identifies the Alarm in its namespace.
	Reason   string
	Priority v1alpha1.AlarmPriority
	// Summary has at most v1alpha1.MaxSummary characters. Each change of a text is a write, so no text should have a changing number.
	Summary, Instruction, Details string
}
