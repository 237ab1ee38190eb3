package reading

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// Req: F-16
func TestSameRawValuesAreBadInEachScaling(t *testing.T) {
	random := rand.New(rand.NewPCG(16, 0))
	randomScaling := func() *v1alpha1.Scaling {
		factors := []float64{1, 0.1, -0.1, 0.000625, 1.8, -3}
		return &v1alpha1.Scaling{Factor: &factors[random.IntN(len(factors))], Offset: new(float64(random.IntN(200)-100) / 10)}
	}
	for range 200 {
		channel := v1alpha1.Channel{Name: "c", Address: "c", DataType: v1alpha1.DataTypeInt16, Scaling: randomScaling()}
		lowest := int16(random.IntN(8000) - 4000)
		bound, _ := plantconfig.ScalingOf(channel.Scaling).ScaleInt(int64(lowest), 0)
		channel.ValidRange = &v1alpha1.ValueRange{Low: &bound}
		if *channel.Scaling.Factor < 0 {
			channel.ValidRange = &v1alpha1.ValueRange{High: &bound}
		}
		module := &v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolSimulation, Channels: []v1alpha1.Channel{channel}}
		for _, scaling := range []*v1alpha1.Scaling{nil, {}, randomScaling()} {
			resolved, problem := plantconfig.ChannelsOf(module).Resolve(&plantconfig.Tag{Channel: "c", Scaling: scaling})
			require.Nil(t, problem)
			point := PointOf(&resolved)
			for _, raw := range []int16{-32768, lowest - 1, lowest, 32767} {
				result := point.result(driver.Sample{Value: raw})
				require.Equal(t, raw < lowest, result.Status == driver.StatusBadSensorFailure, "%d in %s", raw, point.ValidRange)
				require.Equal(t, raw < lowest, result.Value == nil)
			}
		}
	}
}

// Req: F-16
func TestValidRangeAppliesToEachKindOfValue(t *testing.T) {
	point := Point{ValidRange: &driver.Range{Low: 0, High: 0.1}, NoValue: []string{"-1"}}
	for raw, want := range map[any]driver.StatusCode{
		float32(0.1):                   driver.StatusGood,
		0.11:                           driver.StatusBadSensorFailure,
		rawWithExponent{int16(10), -2}: driver.StatusGood,
		rawWithExponent{int16(10), -1}: driver.StatusBadSensorFailure,
		int16(-1):                      driver.StatusBadNoData,
		"0":                            driver.StatusBadConfigurationError,
		false:                          driver.StatusBadConfigurationError,
	} {
		assert.Equal(t, want, point.result(driver.Sample{Value: raw}).Status, "%v", raw)
	}
}
