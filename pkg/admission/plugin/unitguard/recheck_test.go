package unitguard

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// slowWebhook admits all requests after a second, in which something else happens.
type slowWebhook func()

func (slowWebhook) Handles(admission.Operation) bool { return true }

func (meanwhile slowWebhook) Validate(context.Context, admission.Attributes, admission.ObjectInterfaces) error {
	meanwhile()
	time.Sleep(time.Second)
	return nil
}

// Req: A-13
func TestStartDuringSlowWebhookRefusesTheEdit(t *testing.T) {
	for _, state := range []physical.UnitState{physical.UnitIdle, physical.UnitRunning} {
		synctest.Test(t, func(t *testing.T) {
			drive := storedControlModule()
			guard := (&unitPlant{objects: []runtime.Object{storedUnit(physical.UnitIdle), drive}, live: site(false)}).plugin(t)
			units := guard.client.PhysicalV1alpha1().Units(namespace)
			webhook := slowWebhook(func() {
				_, err := units.UpdateStatus(t.Context(), storedUnit(state), metav1.UpdateOptions{})
				require.NoError(t, err)
			})
			deletion := admission.NewAttributesRecord(nil, drive, drive.GroupVersionKind(), namespace, drive.Name,
				physical.SchemeGroupVersion.WithResource("controlmodules"), "", admission.Delete, nil, false,
				&user.DefaultInfo{Name: "flux"})

			err := admission.NewChainHandler(guard, guard.RecheckAfter(webhook)).Validate(t.Context(), deletion, nil)
			if state == physical.UnitIdle {
				assert.NoError(t, err)
			} else {
				assert.ErrorContains(t, err, "needs an unlock")
			}
		})
	}
}
