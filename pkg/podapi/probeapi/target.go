package probeapi

import (
	"net/url"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// Target is the IOModule of a request, with the device that the client means. After an edit, the probe may have another one for the UID.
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
