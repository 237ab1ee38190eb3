package deploy

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
)

const stationsChart = "../../artifacts/chart/stations"

func TestChartMakesTheStationToCopy(t *testing.T) {
	texts := func(objects []runtime.Object) (all []string) {
		for _, object := range objects {
			text, err := json.Marshal(object)
			require.NoError(t, err)
			all = append(all, strings.ReplaceAll(string(text), "north-", ""))
		}
		return all
	}
	copied, err := Render("../../artifacts/station")
	require.NoError(t, err)
	made, _, err := RenderChart(stationsChart, "water", map[string]any{
		"broker": "mqtt://127.0.51.14:1883",
		"stations": []any{map[string]any{
			"name": "north", "well": "tcp://127.0.51.13:5020", "pumps": []any{"tcp://127.0.51.11:5020", "tcp://127.0.51.12:5020"},
		}},
	})
	require.NoError(t, err)
	assert.Len(t, made, 7)
	assert.ElementsMatch(t, texts(copied), texts(made))
}

func TestChartRefusesAStationWithoutPumps(t *testing.T) {
	_, _, err := RenderChart(stationsChart, "water", map[string]any{
		"stations": []any{map[string]any{"name": "north", "well": "tcp://192.0.2.13:502", "pump": "tcp://192.0.2.11:502"}},
	})
	assert.ErrorContains(t, err, "pumps")
}
