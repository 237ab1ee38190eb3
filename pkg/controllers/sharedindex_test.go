package controllers_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
)

func reads(module string) *v1alpha1.ControlModule {
	c := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: "north", Name: module}}
	c.Spec.UnitRef.Name = "mixer"
	c.Spec.Tags = []v1alpha1.Tag{{IOModuleRef: v1alpha1.IOModuleReference{Name: module}}}
	return c
}

// Req: P-16, I-09
func TestSubscribersFindEachChangeInTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := fake.NewSimpleClientset(reads("flow"))
		factory := informers.NewSharedInformerFactory(client, 0)
		t.Cleanup(factory.Shutdown)
		x, err := sharedindex.New(factory)
		require.NoError(t, err)
		x.Subscribe(func(*plantconfig.Change) { panic("bug") })
		var seen [][]string
		proceed := make(chan struct{})
		stop := x.Subscribe(func(*plantconfig.Change) {
			<-proceed
			seen = append(seen, x.ModulesOf(types.NamespacedName{Namespace: "north", Name: "mixer"}))
		})
		factory.Start(t.Context().Done())
		synctest.Wait()
		assert.False(t, x.HasSynced(), "an existing object is not handled yet")
		close(proceed)
		synctest.Wait()
		assert.True(t, x.HasSynced())

		controlModules := client.PhysicalV1alpha1().ControlModules("north")
		_, err = controlModules.Create(t.Context(), reads("level"), metav1.CreateOptions{})
		require.NoError(t, err)
		require.NoError(t, controlModules.Delete(t.Context(), "flow", metav1.DeleteOptions{}))
		synctest.Wait()
		stop()
		require.NoError(t, controlModules.Delete(t.Context(), "level", metav1.DeleteOptions{}))
		synctest.Wait()
		assert.Equal(t, [][]string{{"flow"}, {"flow", "level"}, {"level"}}, seen)
	})
}
