package devices

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func replacedPLC(serial string) *v1alpha1.IOModule {
	module := plc("", "Connected")
	module.Spec.AllowedIdentities = []v1alpha1.DeviceIdentity{{Serial: "2"}}
	module.Status.State = v1alpha1.ModuleOnline
	module.Status.Baseline = &v1alpha1.DeviceBaseline{Identity: &v1alpha1.DeviceIdentity{Vendor: "Acme", Serial: "1"}}
	module.Status.Identity = &v1alpha1.DeviceIdentity{Vendor: "Acme", Serial: serial, Revision: "7"}
	module.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionDeviceReplaced, Status: metav1.ConditionTrue}}
	return module
}

// Req: S-15
func TestAcceptAddsIdentityOnce(t *testing.T) {
	s := newSession(replacedPLC("3"))
	s.Input = "y\n"
	s.Run(t, "device", "accept", "iomodule/plc-1").WantOK(t)
	s.Run(t, "device", "accept", "plc-1").WantOK(t)
	stored, err := s.Client.PhysicalV1alpha1().IOModules("site-a").Get(t.Context(), "plc-1", metav1.GetOptions{})
	want := []v1alpha1.DeviceIdentity{{Serial: "2"}, {Vendor: "Acme", Serial: "3"}}
	require.NoError(t, err)
	assert.Equal(t, want, stored.Spec.AllowedIdentities)
}

// Req: S-15, A-13
func TestAcceptUnlocksTheUnitsOfItsDevice(t *testing.T) {
	for _, mayUnlock := range []bool{true, false} {
		s := newSession(replacedPLC("3"))
		locked := sets.New("mixing", "packing")
		s.Client.PrependReactor("patch", "iomodules", func(clienttesting.Action) (bool, runtime.Object, error) {
			refusal := apierrors.NewForbidden(v1alpha1.Resource("iomodules"), "plc-1", errors.New("locked"))
			for _, name := range sets.List(locked) {
				cause := metav1.StatusCause{Type: plantconfig.CauseUnitLocked, Message: name}
				refusal.ErrStatus.Details.Causes = append(refusal.ErrStatus.Details.Causes, cause)
			}
			return len(locked) > 0, nil, refusal
		})
		s.Client.PrependReactor("create", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
			if !mayUnlock {
				return true, nil, apierrors.NewForbidden(v1alpha1.Resource("units"), "mixing", errors.New("no verb"))
			}
			request := action.(clienttesting.CreateActionImpl)
			override := request.Object.(*v1alpha1.OverrideRequest)
			assert.Equal(t, v1alpha1.OverrideUnlock, override.Spec.Type)
			if override.Spec.End {
				assert.Equal(t, "ada", override.Spec.Subject)
				locked.Insert(request.Name)
			} else {
				locked.Delete(request.Name)
			}
			override.Status.TimedOverrides = []v1alpha1.TimedOverride{{Subject: "ada"}}
			return true, override, nil
		})
		s.Run(t, "device", "accept", "plc-1", "--yes")
		stored, err := s.Client.PhysicalV1alpha1().IOModules("site-a").Get(t.Context(), "plc-1", metav1.GetOptions{})
		require.NoError(t, err)
		assert.Equal(t, mayUnlock, len(stored.Spec.AllowedIdentities) == 2)
		assert.Len(t, locked, 2, "locked afterwards")
	}
}

// Req: S-15
func TestAcceptAddsOnlyConfirmedIdentity(t *testing.T) {
	s := newSession(replacedPLC("3"))
	s.Input = "n\n"
	s.Run(t, "device", "accept", "plc-1").WantRefused(t)

	s = newSession()
	serial := ""
	s.Client.PrependReactor("get", "iomodules", func(clienttesting.Action) (bool, runtime.Object, error) {
		serial += "3"
		return true, replacedPLC(serial), nil
	})
	s.Run(t, "device", "accept", "plc-1", "--yes").WantRefused(t)
	newSession(plc("", "Refused")).Run(t, "device", "accept", "plc-1").WantRefused(t)
}

// Req: S-15
func TestStatusAndDoctorShowReplacedDevice(t *testing.T) {
	module := replacedPLC("3")
	assert.Contains(t, ModuleRow(module, time.Now()).State, "Online DeviceReplaced")
	findings := diagnose(module, nil, nil)
	failed := findings[slices.IndexFunc(findings, func(f checkResult) bool { return f.result == resultFailed })]
	golden.Record(t, failed.detail+"\n"+failed.advice)
}

// Req: A-13
func TestAcceptWarnsIfManifestHasTheList(t *testing.T) {
	module := replacedPLC("3")
	module.ManagedFields = []metav1.ManagedFieldsEntry{{
		Operation: metav1.ManagedFieldsOperationApply, FieldsV1: metav1.NewFieldsV1(`{"f:spec": {"f:allowedIdentities": {}}}`),
	}}
	s := newSession(module).Run(t, "device", "accept", "plc-1", "--yes").WantOK(t)
	assert.Contains(t, s.ErrOut, "spec.allowedIdentities")
}
