package apiserver

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/etcd"
)

// Req: R-07
func TestStoreAlarmsComeBeforeItIsFull(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	disk := []string{"/StoreDiskAlmostFull", "north/StoreDiskAlmostFull"}
	for name, c := range map[string]struct {
		space etcd.Space
		want  []string
	}{
		"new volume":                     {etcd.Space{Disk: 20 * gib, Free: 19 * gib, Database: mib}, nil},
		"large disk that is 95 % full":   {etcd.Space{Disk: 1000 * gib, Free: 50 * gib, Database: mib}, nil},
		"large disk that is running out": {etcd.Space{Disk: 1000 * gib, Free: gib, Database: mib}, disk},
		"volume that is 86 % full":       {etcd.Space{Disk: 10 * gib, Free: 1400 * mib, Database: mib}, disk},
		"small volume with space":        {etcd.Space{Disk: gib, Free: 400 * mib, Database: mib}, nil},
		"no space for the log":           {etcd.Space{Disk: gib, Free: 250 * mib, Database: mib}, disk},
		"no space to defragment":         {etcd.Space{Disk: 20 * gib, Free: 3 * gib, Database: 4 * gib}, disk},
		"unreadable disk":                {etcd.Space{}, disk},
		"near the quota": {
			etcd.Space{Disk: 20 * gib, Free: 12 * gib, Database: 7 * gib}, []string{"/StoreAlmostFull", "north/StoreAlmostFull"},
		},
	} {
		alarms := &StoreAlarms{Measure: func() etcd.Space { return c.space }, QuotaBytes: etcd.DefaultQuotaBytes}
		var have []string
		for _, problem := range alarms.problems([]string{"north"}) {
			have = append(have, problem.Namespace+"/"+problem.Reason)
			assert.LessOrEqual(t, len(problem.Summary), v1alpha1.MaxSummary)
		}
		assert.Equal(t, c.want, have, name)
	}
	var external *StoreAlarms
	assert.Empty(t, external.problems([]string{"north"}))
}

// Req: R-07
func TestDiskAlarmDoesNotChatter(t *testing.T) {
	space := etcd.Space{Disk: 100 << 30}
	alarms := &StoreAlarms{Measure: func() etcd.Space { return space }, QuotaBytes: etcd.DefaultQuotaBytes}
	for _, step := range []struct {
		aboveLimitMiB int64
		active        bool
	}{{30, false}, {-34, true}, {30, true}, {-34, true}, {128, false}, {64, false}} {
		space.Free = maxLowDiskBytes + step.aboveLimitMiB<<20
		assert.Equal(t, step.active, len(alarms.problems(nil)) > 0, "%+v", step)
	}
}
