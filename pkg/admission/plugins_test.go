package admission

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/namespacebudget"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
)

func newOwnPlugins(t *testing.T) []Plugin {
	t.Helper()
	factory := informers.NewSharedInformerFactory(fake.NewSimpleClientset(), 0)
	index, err := sharedindex.New(factory)
	require.NoError(t, err)
	budget := namespacebudget.New(request.NewServerIdentity(), namespacebudget.Memory{}, nil)
	return Plugins(Dependencies{Informers: factory, Index: index, Budget: budget})
}

// Req: A-04
func TestApprovalPrecedesEndpointAndConfig(t *testing.T) {
	var order []string
	for _, plugin := range newOwnPlugins(t) {
		order = append(order, plugin.Name)
	}
	require.Contains(t, order, "MachineApproval")
	assert.Less(t, slices.Index(order, "MachineApproval"), slices.Index(order, "MachineEndpoint"))
	assert.Less(t, slices.Index(order, "MachineApproval"), slices.Index(order, "MachineConfig"))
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
