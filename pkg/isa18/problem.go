package isa18

import "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"

// Problem is an alarm that no object shows: a problem of the server itself, or a full budget of a namespace.
type Problem struct {
	// Namespace has the full budget. It is empty for a problem of the server.
	Namespace string
	// Reason is spec.reason of the Alarm. The other fields are those of its status.
	Reason                        string
	Priority                      v1alpha1.AlarmPriority
	Summary, Instruction, Details string
}
