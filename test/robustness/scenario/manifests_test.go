package scenario

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/validate"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// The server stores a Unit whose tags come later, and only refuses its START. Such a scenario would pass without testing anything.
func TestGeneratedPlantsAreValid(t *testing.T) {
	for seed := range testkit.Cases[uint64](60, 600) {
		for _, s := range []Scenario{Generate(seed, Options{}), Batch(seed), Variant(seed), Day(seed, 0, EventKinds())} {
			requireValid(t, s.Plant)
		}
	}
	for _, move := range Moves() {
		requireValid(t, move.Plant)
	}
}

// requireValid checks the manifests of a plant as if all its devices used Modbus.
func requireValid(t *testing.T, plant Plant) {
	var started []history.Device
	for i, planned := range plant.Devices {
		modbus := &v1alpha1.ModbusConnection{Endpoint: fmt.Sprint("tcp://127.0.0.1:", 5020+i)}
		modbus.WordOrder = "ABCD"
		device := history.Device{Options: planned.Options, Spec: v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: modbus}}
		device.Protocol = v1alpha1.ProtocolModbus
		for point, dataType := range planned.Points {
			table := "holding:"
			if dataType == v1alpha1.DataTypeBool {
				table = "coil:"
			}
			device.Addresses = append(device.Addresses, fmt.Sprint(table, 2*point))
		}
		started = append(started, device)
	}
	var manifests bytes.Buffer
	for _, object := range plant.Manifests(started) {
		object.GetObjectKind().SetGroupVersionKind(v1alpha1.SchemeGroupVersion.WithKind(history.KindOf(object)))
		manifests.WriteString("---\n")
		require.NoError(t, json.NewEncoder(&manifests).Encode(object))
	}
	var findings strings.Builder
	_, _, err := validate.Read(t.Context(), []string{"-"}, &manifests, &findings)
	require.NoError(t, err, "%s%s", plant, &findings)
}
