package plantconfig

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// FaultTime returns spec.faultTime, or its default.
func FaultTime(spec *v1alpha1.IOModuleSpec) time.Duration {
	if spec.FaultTime == nil {
		return v1alpha1.DefaultFaultTime
	}
	return spec.FaultTime.Duration
}

// RequestTimeout returns spec.probe.timeout, or its default.
func RequestTimeout(spec *v1alpha1.IOModuleSpec) time.Duration { return probeOf(spec).Timeout.Duration }

// BlockingTime returns how long one request without a response can delay the other requests on the line of a device.
func BlockingTime(spec *v1alpha1.IOModuleSpec) time.Duration {
	timeout := RequestTimeout(spec)
	connection := protocol.SettingsOf(spec)
	return timeout + connection.LostReplyWait(timeout) + connection.ConnectDelay + connection.RequestDelay
}
