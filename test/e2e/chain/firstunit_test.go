//go:build extended

package chain

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: F-05, F-08 (D9; "From a scan to a running Unit" in docs/howto/add-a-device.md)
func TestScanLeadsToRunningUnit(t *testing.T) {
	t.Parallel()
	model := func(id, length uint16) []uint16 { return append([]uint16{id, length}, make([]uint16, length)...) }
	modbusDevice := func(unit plant.ModbusUnit) plant.Spec {
		unit.ID = 1
		return plant.Spec{Modbus: []plant.ModbusSpec{{Name: "device", Units: []plant.ModbusUnit{unit}}}}
	}
	for name, c := range map[string]struct {
		spec           plant.Spec
		protocol       string
		offered        string
		output, filter string
		// read returns the output at the device.
		read func(*plant.Plant) any
	}{
		"SunSpec inverter": {
			spec: modbusDevice(plant.ModbusUnit{Registers: []plant.ModbusRegisters{{
				Table: "holding", Address: 40000,
				Values: slices.Concat([]uint16{0x5375, 0x6E53}, model(1, 66), model(103, 50), model(0xFFFF, 0)),
			}}}),
			protocol: "modbus:5020", offered: "sunspec-inverter",
		},
		"drive": {
			spec: modbusDevice(plant.ModbusUnit{Vendor: "Schneider Electric", Product: "ATV320U07N4B", Registers: []plant.ModbusRegisters{
				{Table: "holding", Address: 8501, Values: []uint16{0, 0}},
			}}),
			protocol: "modbus:5020", offered: "schneider-atv320", output: "frequency-reference", filter: "frequency-reference",
			read: func(p *plant.Plant) any { return p.Modbus("device").Unit(1).Holding(8502) },
		},
		"Logix controller": {
			spec: plant.Spec{EtherNetIP: plant.Example().EtherNetIP[:1]}, protocol: "ethernetip", offered: "ethernetip", output: "Speed",
			read: func(p *plant.Plant) any { return slices.Max(p.EtherNetIP("device").Bytes("Speed")) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			host := fmt.Sprintf("127.0.78.%d", lastDevice.Add(1))
			if len(c.spec.Modbus) > 0 {
				c.spec.Modbus[0].Address = host + ":5020"
			} else {
				c.spec.EtherNetIP[0].Name = "device"
				c.spec.EtherNetIP[0].Address = host + ":44818"
			}
			devices := startPlant(t, c.spec)
			plugin := "kubectl fieldplane -n " + s.name
			// proposal returns the command with a verb that a text proposes.
			proposal := func(text, verb string) string {
				command := regexp.MustCompile(plugin + " device " + verb + " .*").FindString(text)
				require.NotEmpty(t, command, text)
				return command
			}

			text := shell(t, fmt.Sprintf("%s device scan %s --protocol %s", plugin, host, c.protocol))
			require.Contains(t, text, c.offered)
			text = shell(t, proposal(text, "add")+" --timeout "+firstLimit.String())
			flags := "line"
			if c.output != "" {
				flags += fmt.Sprintf(" --safe-value %s=0 --filter '%s*' --name drive", c.output, c.filter)
			}
			shell(t, strings.Replace(proposal(text, "channels"), "UNIT", flags, 1))
			harness.Within(firstLimit).Until(t, func() string {
				if text, err := kubectlPlugin(t, "start", "line", "-n", s.name); err != nil {
					return text
				}
				return ""
			})

			if c.output == "" {
				return
			}
			shell(t, fmt.Sprintf("%s write line drive/%s=30", plugin, c.output))
			assert.NotZero(t, c.read(devices))
			shell(t, plugin+" hold line")
			assert.Zero(t, c.read(devices))
		})
	}
}
