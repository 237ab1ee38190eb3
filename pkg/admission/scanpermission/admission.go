// Package scanpermission lets only users with the verb scan create DeviceScans (F-08).
// A scan connects to devices that no IOModule declares.
package scanpermission

import (
	"context"
	"errors"
	"io"

	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/initializer"
	"github.com/fieldplane/fieldplane/pkg/admission/permission"
)

// PluginName is the name under which the plugin is registered.
const PluginName = "ScanPermission"

// Register registers the plugin.
func Register(plugins *admission.Plugins) {
	plugins.Register(PluginName, func(io.Reader) (admission.Interface, error) { return New(), nil })
}

// Permission is the plugin.
type Permission struct {
	*admission.Handler
	authorizer authorizer.UnconditionalAuthorizer
}

var (
	_ admission.ValidationInterface       = &Permission{}
	_ initializer.WantsUncachedAuthorizer = &Permission{}
)

// New returns the plugin. It needs an uncached authorizer.
func New() *Permission { return &Permission{Handler: admission.NewHandler(admission.Create)} }

// SetUncachedAuthorizer implements initializer.WantsUncachedAuthorizer.
func (p *Permission) SetUncachedAuthorizer(authz authorizer.UnconditionalAuthorizer) {
	p.authorizer = authz
}

// ValidateInitialization implements admission.InitializationValidator.
func (p *Permission) ValidateInitialization() error {
	if p.authorizer == nil {
		return errors.New(PluginName + " needs an authorizer that is not cached")
	}
	return nil
}

// Validate implements admission.ValidationInterface.
func (p *Permission) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if a.GetResource().GroupResource() != physical.Resource("devicescans") || a.GetSubresource() != "" {
		return nil
	}
	// A permission for one name would not limit what is scanned, so the user needs it for the namespace.
	return permission.Require(ctx, p.authorizer, a, permission.Permission{Verb: "scan", To: "look for devices"})
}
