package physical

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// The stored IOModule is invalid: its string has no count.
//
// Req: F-02
func TestStoredModulesStayEditableUnderNewRules(t *testing.T) {
	strategy := object.Main[*physical.IOModule, physical.IOModuleSpec, physical.IOModuleStatus]{Parts: ioModuleParts()}
	stored := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "meter"}, Spec: physical.IOModuleSpec{
		Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: "tcp://192.0.2.1"},
		Channels: []physical.Channel{{Name: "serial", Address: "holding:9", DataType: physical.DataTypeString}},
	}}
	assert.Len(t, strategy.Validate(t.Context(), stored), 1, "a new module")
	for _, tc := range []struct {
		name string
		edit func(*physical.IOModule)
		errs int
	}{
		{"new label", func(m *physical.IOModule) { m.Labels = map[string]string{"line": "1"} }, 0},
		{"another field", func(m *physical.IOModule) { m.Spec.Modbus.CloseAfterPoll = new(true) }, 0},
		{"valid count", func(m *physical.IOModule) { m.Spec.Channels[0].Count = ptr.To[int32](8) }, 0},
		{"invalid count", func(m *physical.IOModule) { m.Spec.Channels[0].Count = ptr.To[int32](126) }, 1},
		{"second invalid channel", func(m *physical.IOModule) {
			m.Spec.Channels = append(m.Spec.Channels, physical.Channel{
				Name: "model", Address: "holding:20", DataType: physical.DataTypeString,
			})
		}, 1},
	} {
		edited := stored.DeepCopy()
		tc.edit(edited)
		assert.Len(t, strategy.ValidateUpdate(t.Context(), edited, stored), tc.errs, tc.name)
	}
}
