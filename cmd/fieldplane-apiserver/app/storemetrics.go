package app

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fieldplane/fieldplane/pkg/etcd"
)

// storeMetrics measures the space that the embedded etcd may use.
type storeMetrics struct {
	dataDir    string
	quotaBytes int64

	quota, diskSize, diskAvailable *prometheus.Desc
}

func newStoreMetrics(dataDir string, quotaBytes int64) *storeMetrics {
	return &storeMetrics{
		dataDir: dataDir, quotaBytes: quotaBytes,
		quota: prometheus.NewDesc("fieldplane_store_quota_bytes",
			"Size limit of the embedded etcd. apiserver_storage_size_bytes has its size.", nil, nil),
		diskSize: prometheus.NewDesc("fieldplane_store_disk_size_bytes",
			"Size of the file system of the embedded etcd.", nil, nil),
		diskAvailable: prometheus.NewDesc("fieldplane_store_disk_available_bytes",
			"Free space on the file system of the embedded etcd.", nil, nil),
	}
}

// Describe implements prometheus.Collector.
func (m *storeMetrics) Describe(descs chan<- *prometheus.Desc) {
	descs <- m.quota
	descs <- m.diskSize
	descs <- m.diskAvailable
}

// Collect implements prometheus.Collector.
func (m *storeMetrics) Collect(out chan<- prometheus.Metric) {
	out <- prometheus.MustNewConstMetric(m.quota, prometheus.GaugeValue, float64(m.quotaBytes))
	space := etcd.MeasureSpace(m.dataDir)
	out <- prometheus.MustNewConstMetric(m.diskSize, prometheus.GaugeValue, float64(space.Disk))
	out <- prometheus.MustNewConstMetric(m.diskAvailable, prometheus.GaugeValue, float64(space.Free))
}
