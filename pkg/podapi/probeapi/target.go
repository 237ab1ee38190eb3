package probeapi

import (
	"net/url"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// Target names the IOModule of a request, and the device that the client expects behind it. The probe and the client get an edit of the
// IOModule at different times. The probe refuses a request for another device, so that no value is written to the wrong one.
type Target struct {
	UID string
	// Device is from DeviceOf.
	Device string
}

// DeviceOf returns the settings that decide where a value is written. All versions must return the same text for the same settings.
func DeviceOf(spec *v1alpha1.IOModuleSpec) string {
	var text string
	if network := protocol.NetworkOf(spec); network != nil {
		text = network.WriteTarget(spec)
	}
	return url.QueryEscape(string(spec.Protocol) + " " + text)
}
