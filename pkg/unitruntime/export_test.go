package unitruntime

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/alarms"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/trends"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

const HandoverTime = handoverTime

func (r *Runtime) AlarmList() *alarms.List        { return r.alarms }
func (r *Runtime) DeviceSet() *values.Devices     { return r.devices }
func (r *Runtime) Registry() *prometheus.Registry { return r.options.Registry }
func (r *Runtime) Trends() *trends.Recorder       { return r.trends }
