package protocol

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: F-09
func TestInvalidModbusQuirksNameTheirField(t *testing.T) {
	block := func(fields string) string { return `"writeBlocks": [{` + fields + `}]` }
	constant := func(fields string) string {
		return block(`"address": "coil:1", "count": 2, "constants": [{` + fields + `}]`)
	}
	for _, c := range []struct{ settings, field string }{
		{`"requestDelay": "1001ms"`, "requestDelay"},
		{`"coilWriteFunction": 16`, "coilWriteFunction"},
		{`"registerWriteFunction": 0`, "registerWriteFunction"},
		{block(`"address": "input:1", "count": 2`), "writeBlocks[0].address"},
		{block(`"address": "holding:1.3", "count": 2`), "writeBlocks[0].address"},
		{block(`"address": "holding:65535", "count": 2`), "writeBlocks[0].count"},
		{block(`"address": "coil:1", "count": 2}, {"address": "coil:2", "count": 1`), "writeBlocks[1].address"},
		{constant(`"address": "coil:3", "value": 0`), "writeBlocks[0].constants[0].address"},
		{constant(`"address": "coil:2", "value": 2`), "writeBlocks[0].constants[0].value"},
		{constant(`"address": "coil:2", "value": 0}, {"address": "coil:2", "value": 1`), "writeBlocks[0].constants[1].address"},
	} {
		var profile v1alpha1.DeviceProfileSpec
		require.NoError(t, json.Unmarshal([]byte(`{"modbus": {`+c.settings+`}}`), &profile))
		spec := SpecFor(&v1alpha1.FoundDevice{Protocol: v1alpha1.ProtocolModbus, Endpoint: "tcp://plc"})
		ApplyProfile(&spec, &profile)
		errs := validateModbus(&spec, nil)
		require.Len(t, errs, 1, c.settings)
		assert.Equal(t, c.field, errs[0].Field)
	}
}

// Req: F-12
func TestRTUImpliesOneConnection(t *testing.T) {
	spec := SpecFor(&v1alpha1.FoundDevice{Protocol: v1alpha1.ProtocolModbus, Endpoint: "tcp://plc"})
	spec.Modbus.Framing = v1alpha1.ModbusFramingRTU
	spec.Modbus.MaxConnections = new(int32(4))
	_, limit := Connection(&spec)
	assert.Equal(t, 1, limit)
}
