package referencerules

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
)

// Req: F-05
func TestProfileMustHaveProtocolOfModule(t *testing.T) {
	client := fake.NewSimpleClientset(&physical.DeviceProfile{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "meter"},
		Spec:       physical.DeviceProfileSpec{Protocol: physical.ProtocolModbus},
	})
	rules := newReferenceRules(client)
	for _, tc := range []struct {
		profile  string
		protocol physical.Protocol
		want     string
	}{
		{"meter", physical.ProtocolModbus, ""},
		{"created-later", physical.ProtocolModbus, ""},
		{"meter", physical.ProtocolOPCUA,
			`spec.profileRef.name: Invalid value: "meter": is for protocol modbus, and this IOModule has opcua`},
	} {
		module := &physical.IOModule{
			Spec: physical.IOModuleSpec{Protocol: tc.protocol, ProfileRef: &physical.DeviceProfileReference{Name: tc.profile}},
		}
		err := rules.Validate(t.Context(), attributes(module, nil, "", admission.Create, false), nil)
		if tc.want == "" {
			assert.NoError(t, err, "%s with %s", tc.profile, tc.protocol)
		}
		assert.False(t, tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)),
			"%s with %s: %v, %q", tc.profile, tc.protocol, err, tc.want)
	}
}
