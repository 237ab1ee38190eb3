package driver

import "time"

// Paced is a Device that shares a line with others, such as a serial bus behind a gateway.
type Paced interface {
	// Pace returns how often the line has time for a check, for the desired period. lost means that the device does not respond.
	Pace(period time.Duration, lost bool) Pace
}

// Pace is how often a line has time for a check.
type Pace struct {
	// Period is the time between two checks, at least the desired one.
	Period time.Duration `json:"period,omitempty"`
	// Wait is how long a check may have to wait for other requests on the line.
	Wait time.Duration `json:"wait,omitempty"`
}

// PaceOf returns the pace of a device. Without a shared line it is the desired period.
func PaceOf(device Device, period time.Duration, lost bool) Pace {
	if paced, ok := device.(Paced); ok {
		return paced.Pace(period, lost)
	}
	return Pace{Period: period}
}
