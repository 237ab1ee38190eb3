// Package quirk describes how a device deviates from its protocol or from its settings, as far as a driver has observed that (F-09).
package quirk

// Finding is an observation with the setting that helps. Both are sentences without a final dot.
type Finding struct {
	Evidence string `json:"evidence"`
	Remedy   string `json:"remedy"`
}

// Observer is a device that collects evidence from its reads.
type Observer interface {
	// Quirks returns the findings so far. It sends no request.
	Quirks() []Finding
}
