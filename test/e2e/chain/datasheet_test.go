//go:build extended

package chain

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: F-07 (the commands of docs/howto/add-a-device.md)
func TestDataSheetBecomesTagsOfUnit(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p := startPlant(t, plant.Spec{
		Modbus: []plant.ModbusSpec{{Name: "device", Address: fmt.Sprintf("127.0.78.%d:5020", lastDevice.Add(1)), Units: []plant.ModbusUnit{
			{ID: 1, Registers: []plant.ModbusRegisters{{Table: "holding", Address: 0, Values: []uint16{215, 3}}}},
		}}},
	})
	list := filepath.Join(t.TempDir(), "meter.csv")
	require.NoError(t, os.WriteFile(list,
		[]byte(
			"\uFEFFRegister;Name;Type;Factor;Unit;States\r\n40001;Temperature;INT16;0,1;°C;\r\n40002;State;UINT16;;;0=Off, 3=Heating\r\n"),
		0o600))

	shell(t, fmt.Sprintf("kubectl fieldplane device import %s --first-register 40001 --endpoint %s | kubectl apply -n %s -f -",
		list, p.Modbus("device").Endpoint(), s.name))
	s.waitForOnline(t, firstLimit, "meter")
	harness.Within(onlineLimit).Until(t, func() string {
		text := shell(t, "kubectl fieldplane device channels meter --values -n "+s.name+" || true")
		if !containsAll(text, "21.5", "°C", "3 Heating") {
			return text
		}
		return ""
	})
	shell(t, "kubectl fieldplane device channels meter -o controlmodule --unit heating -n "+s.name+" | kubectl apply -f -")
	controlModule, err := env.Admin(t).PhysicalV1alpha1().ControlModules(s.name).Get(t.Context(), "meter", metav1.GetOptions{})
	require.NoError(t, err)
	tags := controlModule.Spec.Tags
	require.Len(t, tags, 2)
	assert.Equal(t, "Temperature", tags[0].Channel)
	assert.Equal(t, "heating", controlModule.Spec.UnitRef.Name)
	assert.Contains(t, shell(t, "kubectl fieldplane device export meter -n "+s.name), "Temperature,40001,int16,0.1,°C")
}
