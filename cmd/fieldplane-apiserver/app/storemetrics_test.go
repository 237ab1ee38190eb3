package app

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// Req: I-06
func TestStoreMetricsMeasureDisk(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(newStoreMetrics(t.TempDir(), 1000))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]float64{}
	for _, family := range families {
		values[family.GetName()] = family.GetMetric()[0].GetGauge().GetValue()
	}
	available := values["fieldplane_store_disk_available_bytes"]
	if available <= 0 || available > values["fieldplane_store_disk_size_bytes"] || values["fieldplane_store_quota_bytes"] != 1000 {
		t.Errorf("have %v", values)
	}
}
