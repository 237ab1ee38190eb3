package effective

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: F-04, P-16
func TestFaultTime(t *testing.T) {
	seconds := func(s float64) *metav1.Duration {
		return &metav1.Duration{Duration: time.Duration(s * float64(time.Second))}
	}
	for _, c := range []struct {
		name       string
		probe      *v1alpha1.ProbeSettings
		connection v1alpha1.ModbusConnection
		pace       driver.Pace
		want       time.Duration
	}{
		{name: "defaults", want: 4 * time.Second},
		{name: "a quick probe", probe: &v1alpha1.ProbeSettings{Period: seconds(0.25), Timeout: seconds(0.2)}, want: time.Second},
		{name: "a slow device", probe: &v1alpha1.ProbeSettings{Timeout: seconds(1.5)}, want: 6 * time.Second},
		{name: "slowest", probe: &v1alpha1.ProbeSettings{Timeout: seconds(30)}, want: 2 * time.Minute},
		{
			name:  "one failure is enough",
			probe: &v1alpha1.ProbeSettings{Timeout: seconds(2), FailureThreshold: ptr.To(int32(1))},
			want:  4 * time.Second,
		},
		{name: "busy line", pace: driver.Pace{Period: 2 * time.Second}, want: 7 * time.Second},
		{name: "a gateway that waits for a missing unit", pace: driver.Pace{Wait: time.Second}, want: 5 * time.Second},
		{name: "a delay after each connect", connection: v1alpha1.ModbusConnection{ConnectDelay: seconds(2.5)}, want: 7 * time.Second},
		{name: "RTU", connection: v1alpha1.ModbusConnection{Framing: v1alpha1.ModbusFramingRTU}, want: 5 * time.Second},
		{
			name:       "RTU waits for a lost reply also with a quick probe",
			connection: v1alpha1.ModbusConnection{Framing: v1alpha1.ModbusFramingRTU},
			probe:      &v1alpha1.ProbeSettings{Period: seconds(0.25), Timeout: seconds(0.2)},
			want:       4 * time.Second,
		},
		{
			name:       "RTU with a delay after each connect",
			connection: v1alpha1.ModbusConnection{Framing: v1alpha1.ModbusFramingRTU, ConnectDelay: seconds(2.5)},
			want:       8 * time.Second,
		},
	} {
		spec := v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: &c.connection, Probe: c.probe}
		assert.Equal(t, c.want, FaultTime(&spec, c.pace), c.name)
	}
}
