package storebackup

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics has the times of the backups. They have samples only while the controller runs.
type Metrics struct{ last, due, journalDue *prometheus.GaugeVec }

// NewMetrics registers the metrics.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	m := &Metrics{
		last: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "fieldplane_store_backup_last_success_timestamp_seconds",
			Help: "Time of the newest backup of the store. There is no sample before the first one.",
		}, nil),
		due: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "fieldplane_store_backup_due_timestamp_seconds",
			Help: "Time at which the next backup of the store is or was due. There is no sample without --store-backup-secret.",
		}, nil),
		journalDue: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "fieldplane_journal_backup_due_timestamp_seconds",
			Help: "Time at which the next backup of the journal is or was due. There is no sample without --store-backup-secret.",
		}, nil),
	}
	registry.MustRegister(m.last, m.due, m.journalDue)
	return m
}

func (m *Metrics) set(last, due time.Time) {
	if !last.IsZero() {
		m.last.WithLabelValues().Set(float64(last.Unix()))
	}
	m.due.WithLabelValues().Set(float64(due.Unix()))
}

func (m *Metrics) reset() {
	m.last.Reset()
	m.due.Reset()
	m.journalDue.Reset()
}
