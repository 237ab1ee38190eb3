package devices

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// Req: F-09
func TestDoctorChecksConnectionsOfRuntimes(t *testing.T) {
	for name, tc := range map[string]struct {
		tag   v1alpha1.TagValue
		err   error
		limit *int32
		fails bool
	}{
		"closed":         {tag: v1alpha1.TagValue{IOModule: "meter", Reason: "ConnectionLost"}, fails: true},
		"ignored":        {tag: v1alpha1.TagValue{IOModule: "meter", Reason: "Timeout"}, limit: new(int32(2)), fails: true},
		"already shared": {tag: v1alpha1.TagValue{IOModule: "meter", Reason: "Timeout"}, limit: new(int32(1)), fails: true},
		"no route":       {tag: v1alpha1.TagValue{IOModule: "meter", Reason: "HostUnreachable"}, fails: true},
		"other device":   {tag: v1alpha1.TagValue{IOModule: "pump", Reason: "Refused"}},
		"connected":      {tag: v1alpha1.TagValue{IOModule: "meter"}},
		"no runtime":     {err: errors.New("the Unit has no runtime")},
	} {
		t.Run(name, func(t *testing.T) {
			energy := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "energy"}}
			energy.Spec.UnitRef.Name = "metering"
			energy.Spec.TagsFrom = []v1alpha1.TagSource{{IOModuleRef: v1alpha1.IOModuleReference{Name: "meter"}}}
			s := newSession(energy, meter(func(m *v1alpha1.IOModule) { m.Spec.Modbus.MaxConnections = tc.limit }))
			s.Client.PrependReactor("get", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
				return true, &v1alpha1.UnitTags{Items: []v1alpha1.TagValue{tc.tag}}, tc.err
			})
			assert.Equal(t, tc.fails, s.Run(t, "device", "doctor", "meter").Code != terminal.ExitDone)
		})
	}
}
