package ioprobe

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const goodEntry = `{"name":"pump","uid":"u1","generation":3,"spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://10.0.0.5"}}}`

// Req: P-11
func TestParseConfigRejectsInvalidFiles(t *testing.T) {
	for _, c := range []struct{ name, file, message string }{
		{"empty", ``, "unexpected end"},
		{"no JSON", `modules: []`, "invalid character"},
		{"cut off", `{"modules":[`, "unexpected end"},
		{"an unknown member", `{"modules":[],"more":1}`, `unknown field "more"`},
		{"no modules", `{}`, `"modules": []`},
		{"modules of another type", `{"modules":{}}`, "cannot unmarshal"},
		{"text after the document", `{"modules":[]} {}`, "after top-level value"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := ParseConfig([]byte(c.file))
			assert.ErrorContains(t, err, c.message)
		})
	}
}

// Req: P-11 (an invalid entry does not affect others)
func TestParseConfigKeepsValidModulesBesideInvalidOnes(t *testing.T) {
	for _, c := range []struct{ name, entry, message string }{
		{"no spec", `{"name":"bad"}`, "spec is missing"},
		{"an unknown member of the entry", `{"name":"bad","spec":{"protocol":"modbus"},"x":1}`, `unknown field "x"`},
		{"an unknown member of the spec", `{"name":"bad","spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://x","unitId":1}}}`,
			`unknown field "spec.modbus.unitId"`},
		{"a member twice", `{"name":"bad","spec":{"protocol":"modbus","protocol":"opcua"}}`, `duplicate field`},
		{"a wrong type", `{"name":"bad","generation":"1","spec":{}}`, "cannot unmarshal"},
		{"a period of zero", `{"name":"bad","spec":{"protocol":"modbus","probe":{"period":"0s"}}}`, "spec.probe.period"},
		{"a timeout beyond 30 s", `{"name":"bad","spec":{"protocol":"modbus","probe":{"timeout":"31s"}}}`, "spec.probe.timeout"},
		{"a very short period", `{"name":"bad","spec":{"protocol":"modbus","probe":{"period":"1ns"}}}`, "spec.probe.period"},
		{"a very long period", `{"name":"bad","spec":{"protocol":"modbus","probe":{"period":"2562047h"}}}`, "spec.probe.period"},
		{"a fault time of zero", `{"name":"bad","spec":{"protocol":"modbus","faultTime":"0s"}}`,
			"spec.faultTime"},
		{"a success threshold of zero", `{"name":"bad","spec":{"protocol":"modbus","probe":{"successThreshold":0}}}`,
			"spec.probe.successThreshold"},
	} {
		t.Run(c.name, func(t *testing.T) {
			config, err := ParseConfig([]byte(`{"modules":[` + c.entry + `,` + goodEntry + `]}`))
			require.NoError(t, err)
			require.Len(t, config.Modules, 2)
			require.Equal(t, "bad", config.Modules[0].Name)
			require.Nil(t, config.Modules[1].Err)
			require.NotNil(t, config.Modules[0].Err)
			assert.ErrorContains(t, config.Modules[0].Err, c.message)
		})
	}
}

func TestParseConfigHandlesDuplicateAndUnnamedModules(t *testing.T) {
	config, err := ParseConfig([]byte(`{"modules":[` + goodEntry + `,` + goodEntry + `,{"uid":"x"},17]}`))
	require.NoError(t, err)
	assert.Equal(t, 2, config.Unnamed)
	require.Len(t, config.Modules, 1)
	assert.NotNil(t, config.Modules[0].Err)
}

// Req: P-16 (defaults)
func TestParseConfigSetsDefaults(t *testing.T) {
	config, err := ParseConfig([]byte(`{"modules":[` + goodEntry + `]}`))
	require.NoError(t, err)
	m := config.Modules[0]
	assert.Equal(t, "pump", m.Name)
	assert.Equal(t, "u1", m.UID)
	assert.EqualValues(t, 3, m.Generation)
	assert.Nil(t, m.Err)
	p := m.Spec.Probe
	assert.Equal(t, time.Second, p.Period.Duration)
	assert.Equal(t, time.Second, p.Timeout.Duration)
	assert.EqualValues(t, 2, *p.SuccessThreshold)
	assert.EqualValues(t, 1, *m.Spec.Modbus.UnitID)
	assert.Len(t, config.Hash, 64)
}
