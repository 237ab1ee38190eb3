package apiserver

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	fieldplaneadmission "github.com/fieldplane/fieldplane/pkg/admission"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
)

func newOwnPlugins(t *testing.T) []fieldplaneadmission.Plugin {
	t.Helper()
	factory := informers.NewSharedInformerFactory(fake.NewSimpleClientset(), 0)
	index, err := sharedindex.New(factory)
	require.NoError(t, err)
	budget := fieldplaneadmission.NewNamespaceBudget(fieldplaneadmission.NewServerIdentity(), fieldplaneadmission.Memory{}, nil)
	return fieldplaneadmission.Plugins(fieldplaneadmission.Dependencies{Informers: factory, Index: index, Budget: budget})
}

// admissionOrder returns the names of all plugins. NamespaceLifecycle is a mutating plugin, so it runs before those of fieldplane.
func admissionOrder(t *testing.T) []string {
	t.Helper()
	var own []string
	for _, plugin := range newOwnPlugins(t) {
		own = append(own, plugin.Name)
	}
	return slices.Insert(NewAdmissionOptions().RecommendedPluginOrder, 1, own...)
}

// Req: A-04. A registered plugin that is not in the order would never run. A plugin
// in the order that is not registered would prevent the server from starting.
func TestAdmissionOrderContainsRegisteredPlugins(t *testing.T) {
	options := NewAdmissionOptions()
	assert.ElementsMatch(t, options.Plugins.Registered(), options.RecommendedPluginOrder)

	order := admissionOrder(t)
	assert.Less(t, slices.Index(order, "MachineApproval"), slices.Index(order, "MachineEndpoint"))
	assert.Less(t, slices.Index(order, "MachineApproval"), slices.Index(order, "MachineConfig"))
	assert.Equal(t, "ResourceQuota", order[len(order)-1])
}

// Req: A-04
func TestOwnPluginsHandleTheirOperations(t *testing.T) {
	writes := []admission.Operation{admission.Create, admission.Update}
	exceptions := map[string][]admission.Operation{
		"DeleteGuard":     {admission.Delete},
		"PermissionRules": {admission.Create, admission.Update, admission.Delete},
		"UnitGuard":       {admission.Create, admission.Update, admission.Delete},
	}
	for _, own := range newOwnPlugins(t) {
		want, isException := exceptions[own.Name]
		if !isException {
			want = writes
		}
		for _, operation := range []admission.Operation{admission.Create, admission.Update, admission.Delete, admission.Connect} {
			assert.Equal(t, slices.Contains(want, operation), own.Validator.Handles(operation), "%s handles %s", own.Name, operation)
		}
		_, mutates := own.Validator.(admission.MutationInterface)
		assert.Equal(t, own.Name == "MachineApproval", mutates, own.Name)
	}
}
