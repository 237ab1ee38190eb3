package talos

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/kube-openapi/pkg/validation/strfmt"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Get returns a machine by its name, which is its UUID. If the user gives a hostname or a serial number instead, the error explains how
// to find the machine. Get does not resolve such aliases itself: RBAC resourceNames, watches and apply need exactly one name for each
// object, and the caller may have no permission to list machines.
func (m *Machines) Get(ctx context.Context, name string, options *metav1.GetOptions) (runtime.Object, error) {
	machine, err := m.REST.Get(ctx, name, options)
	if !apierrors.IsNotFound(err) || strfmt.Default.Validates("uuid", name) {
		return machine, err
	}
	// Guess what the user has typed: a valid DNS name is a hostname, and anything else a serial number.
	selector := talos.MachineHostnameField
	if len(validation.IsDNS1123Subdomain(name)) > 0 {
		selector = talos.MachineSerialField
	}
	notFound := apierrors.NewNotFound(talos.Resource("talosmachines"), name)
	notFound.ErrStatus.Message += fmt.Sprintf(": the name of a TalosMachine is its UUID. Find it with one of:\n"+
		"  kubectl -n %[1]s get tm --field-selector '%[2]s=%[3]s'\n"+
		"  kubectl fieldplane -n %[1]s machine list '%[3]s' -o wide", genericapirequest.NamespaceValue(ctx), selector, name)
	return nil, notFound
}
