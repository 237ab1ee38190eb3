package apiserver

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	fieldplaneadmission "github.com/fieldplane/fieldplane/pkg/admission"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
)

// admissionOrder returns the names of all plugins. NamespaceLifecycle is a mutating plugin, so it runs before those of fieldplane.
func admissionOrder(t *testing.T) []string {
	t.Helper()
	factory := informers.NewSharedInformerFactory(fake.NewSimpleClientset(), 0)
	index, err := sharedindex.New(factory)
	require.NoError(t, err)
	var own []string
	for _, plugin := range fieldplaneadmission.Plugins(fieldplaneadmission.Dependencies{Informers: factory, Index: index}) {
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
	assert.Equal(t, "ResourceQuota", order[len(order)-1])
}
