package physicalrules

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
)

// Req: F-04
func TestConnectDelayExcludesCloseAfterPoll(t *testing.T) {
	module := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "inverter"}, Spec: physical.IOModuleSpec{
		Protocol: physical.ProtocolModbus,
		Modbus: &physical.ModbusConnection{
			Endpoint:       "tcp://192.0.2.1",
			ConnectDelay:   &scalar.Duration{Duration: time.Second},
			ModbusSettings: physical.ModbusSettings{CloseAfterPoll: new(true)},
		},
	}}
	errs := ValidateIOModule(module)
	require.Len(t, errs, 1)
	assert.Equal(t, "spec.modbus.closeAfterPoll", errs[0].Field)
	assert.Contains(t, errs[0].Detail, "connectDelay")
	module.Spec.Modbus.ConnectDelay = nil
	assert.Empty(t, ValidateIOModule(module), "without the delay")
}
