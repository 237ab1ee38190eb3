package frontend

import (
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// Endpoint returns the address of a device, or the Controller of a simulated one.
func Endpoint(module *physical.IOModule) string {
	spec := &module.Spec
	switch {
	case protocol.NetworkOf(spec) != nil:
		return protocol.SettingsOf(spec).Endpoint
	case spec.ControllerRef != nil:
		return "Controller " + spec.ControllerRef.Name
	default:
		return ""
	}
}

// FoundName returns the address of a found device as users write it: host:port, and the unit id of a Modbus device.
func FoundName(device *physical.FoundDevice) string {
	_, hostPort, _ := strings.Cut(device.Endpoint, "://")
	if device.UnitID != nil {
		return fmt.Sprintf("%s/%d", hostPort, *device.UnitID)
	}
	return hostPort
}

// ExplainModule explains an error of a request for an IOModule. operation completes "cannot", and permission is the advice after a 403.
func ExplainModule(err error, namespace, module, operation, permission string) error {
	module = Clean(module)
	switch {
	case NotServed(err):
		return &Error{Problem: "the fieldplane server of this cluster does not know iomodules/channels",
			Advice: "Check that fieldplane is installed and as new as this plugin: kubectl fieldplane --version", Cause: err}
	case apierrors.IsNotFound(err):
		return &Error{Problem: fmt.Sprintf("there is no IOModule %s in namespace %s", module, namespace),
			Advice: "List them with: kubectl get iomodules -A", Cause: err}
	case apierrors.IsForbidden(err):
		return &Error{Problem: "the server refuses: " + Clean(err.Error()), Advice: permission, Cause: err}
	}
	return &Error{Problem: fmt.Sprintf("cannot %s: %s", operation, Clean(err.Error())),
		Advice: fmt.Sprintf("Check the IOModule: kubectl -n %s describe iomodule %s", namespace, module), Cause: err}
}
