// Package statuswriters allows only the server's own controllers to write the status of units, iomodules, devicescans,
// talosclusters and talosmachines. Otherwise a user could hide a fault, end a hold, make the server bootstrap a second etcd or
// send a configuration again, or show false hardware to an approver.
package statuswriters

import (
	"context"
	"errors"
	"fmt"
	"io"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/admission"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/initializer"
)

// PluginName is the name under which the plugin is registered.
const PluginName = "StatusWriters"

// Register registers the plugin.
func Register(plugins *admission.Plugins) {
	plugins.Register(PluginName, func(io.Reader) (admission.Interface, error) { return New(), nil })
}

// Writers is the plugin.
type Writers struct {
	*admission.Handler
	server initializer.ServerIdentity
}

var (
	_ admission.ValidationInterface   = &Writers{}
	_ initializer.WantsServerIdentity = &Writers{}
)

// New returns the plugin. It needs the server's identity.
func New() *Writers {
	return &Writers{Handler: admission.NewHandler(admission.Create, admission.Update)}
}

// SetServerIdentity implements initializer.WantsServerIdentity.
func (w *Writers) SetServerIdentity(server initializer.ServerIdentity) { w.server = server }

// ValidateInitialization implements admission.InitializationValidator.
func (w *Writers) ValidateInitialization() error {
	if w.server.Empty() {
		return errors.New(PluginName + " needs the server's identity")
	}
	return nil
}

// Validate implements admission.ValidationInterface.
func (w *Writers) Validate(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if a.GetSubresource() != "status" {
		return nil
	}
	switch a.GetResource().GroupResource() {
	case physical.Resource("units"), physical.Resource("iomodules"), physical.Resource("devicescans"),
		talos.Resource("talosclusters"), talos.Resource("talosmachines"):
	default:
		return nil
	}
	if w.server.Is(a.GetUserInfo()) {
		return nil
	}
	resource := a.GetResource().GroupResource()
	return apierrors.NewForbidden(resource, a.GetName(),
		fmt.Errorf("the status of %s is written only by the server's controllers", resource.Resource))
}
