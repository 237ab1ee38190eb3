package probeapi_test

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// Req: P-13, P-15 (a data type of the API works from the device to the tag)
func TestEveryDataTypeReachesTags(t *testing.T) {
	text, err := os.ReadFile("../../../generated/openapi/schema.json")
	require.NoError(t, err)
	var schema struct {
		Definitions map[string]struct {
			Properties map[string]struct{ Enum []string }
		}
	}
	require.NoError(t, json.Unmarshal(text, &schema))
	types := schema.Definitions["com.github.fieldplane.fieldplane.apis.physical.v1alpha1.Channel"].Properties["dataType"].Enum
	require.GreaterOrEqual(t, len(types), 10)
	for _, name := range types {
		dataType := driver.DataType(name)
		raw, err := driver.Scaling{}.Raw("1", dataType)
		if err != nil || string(driver.TypeOf(raw)) != strings.Replace(name, "bcd", "uint", 1) {
			t.Errorf("%s: have raw value %v (%T), %v", name, raw, raw, err)
			continue
		}
		sent, ok := probeapi.ValueOf(raw)
		received, err := sent.Raw()
		require.True(t, ok, name)
		require.NoError(t, err, name)
		assert.Equal(t, raw, received, name)
		value, problem := reading.ValueOf(raw, driver.Scaling{})
		require.Nil(t, problem, name)
		assert.Equal(t, map[bool]string{true: "true", false: "1"}[dataType == driver.Bool], value.Text(), name)
	}
}
