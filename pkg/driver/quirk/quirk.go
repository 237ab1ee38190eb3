// Package quirk finds how a device deviates from its protocol or from its settings (requirement F-09). Drivers observe some quirks, and an
// Diagnoser searches for the others.
package quirk

import (
	"encoding/json"
	"slices"
	"strings"
)

// Types of findings, as in the API.
const (
	TypeIncomplete  = "Incomplete"
	TypeWrongValues = "WrongValues"
)

// Finding is an observation with the setting that helps. Both are sentences without a final dot.
type Finding struct {
	Evidence string `json:"evidence"`
	Remedy   string `json:"remedy"`
	// Patch is the remedy as a JSON merge patch of the IOModule, or empty.
	Patch string `json:"patch,omitempty"`
	Type  string `json:"type,omitempty"`
}

// Incomplete returns the finding that the diagnosis has left addresses out.
func Incomplete(cause, remedy string) Finding {
	return Finding{Type: TypeIncomplete, Evidence: "not all addresses were tested: " + cause, Remedy: remedy}
}

// Set returns a finding whose remedy is a value for a field of the IOModule, such as spec.modbus.maxReadGap.
func Set(evidence, field string, value any) Finding {
	// Settings are plain data, so they can always be encoded.
	text, _ := json.Marshal(value)
	patch := string(text)
	for _, name := range slices.Backward(strings.Split(field, ".")) {
		patch = `{"` + name + `":` + patch + `}`
	}
	return Finding{Evidence: evidence, Remedy: "Set " + field + ": " + strings.Trim(string(text), `"`), Patch: patch}
}

// Observer is a device that collects evidence from its reads.
type Observer interface {
	// Quirks returns the findings so far. It sends no request.
	Quirks() []Finding
}
