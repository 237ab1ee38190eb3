//go:build extended

package units

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: F-05, F-06. A GitOps tool may create the profile last.
func TestPatternReadsChannelsOfLaterProfile(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	meter := newDevice(t, 1)
	profiles := s.client.PhysicalV1alpha1().DeviceProfiles(s.name)
	s.addModule(t, "meter", meter, 1, func(spec *v1alpha1.IOModuleSpec) {
		spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: "mixer"}
		spec.Channels = nil
	})
	_, err := s.units().Create(t.Context(), &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixing"}}, metav1.CreateOptions{})
	require.NoError(t, err)
	controlModules := s.client.PhysicalV1alpha1().ControlModules(s.name)
	_, err = controlModules.Create(t.Context(),
		&v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: "mixing"}, Spec: v1alpha1.ControlModuleSpec{
			UnitRef: v1alpha1.UnitReference{Name: "mixing"},
			TagsFrom: []v1alpha1.TagSource{{
				IOModuleRef: v1alpha1.IOModuleReference{Name: "meter"}, Channels: []string{"temp*"}, Prefix: "m1/",
			}},
		}}, metav1.CreateOptions{})
	require.NoError(t, err)
	harness.Within(settleLimit).Until(t, func() string {
		module, err := s.modules().Get(t.Context(), "meter", metav1.GetOptions{})
		require.NoError(t, err)
		if !strings.Contains(module.Status.Message, "there is no DeviceProfile mixer") {
			return fmt.Sprintf("the module is %s: %s", module.Status.State, module.Status.Message)
		}
		return ""
	})

	_, err = profiles.Create(t.Context(),
		&v1alpha1.DeviceProfile{ObjectMeta: metav1.ObjectMeta{Name: "mixer"}, Spec: v1alpha1.DeviceProfileSpec{
			Protocol: v1alpha1.ProtocolModbus, Channels: []v1alpha1.Channel{
				{
					Name:            "temperature",
					Address:         "holding:0",
					DataType:        v1alpha1.DataTypeInt16,
					EngineeringUnit: "°C",
					Scaling:         &v1alpha1.Scaling{Factor: new(0.1)},
				},
				{Name: "speed", Address: "holding:1", DataType: v1alpha1.DataTypeUint16},
			},
		}}, metav1.CreateOptions{})
	require.NoError(t, err)
	s.ready(t, "mixing")
	harness.Within(settleLimit).Until(t, func() string {
		tag, err := s.tag(t, "mixing", "m1/temperature")
		if err != nil || tag.Value == nil || *tag.Value != "21.5" || tag.EngineeringUnit != "°C" {
			return fmt.Sprintf("the tag is %+v, %v", tag, err)
		}
		return ""
	})
	controlModule, err := controlModules.Get(t.Context(), "mixing", metav1.GetOptions{})
	require.NoError(t, err)
	assert.EqualValues(t, 1, ptr.Deref(controlModule.Status.TagCount, 0))
	err = profiles.Delete(t.Context(), "mixer", metav1.DeleteOptions{})
	require.True(t, apierrors.IsForbidden(err), "delete of a profile in use: %v", err)
	assert.ErrorContains(t, err, "meter", "delete of a profile in use")
}
