package terminal

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
)

func Age(now time.Time, then metav1.Time) string {
	if then.IsZero() {
		return "unknown"
	}
	return duration.HumanDuration(now.Sub(then.Time))
}

// TimeFormat is the format of times in log lines.
const TimeFormat = "2006-01-02T15:04:05.000Z"

// Since returns the time since at, or "" if at is not set.
func Since(now time.Time, at *metav1.Time) string {
	if at == nil || at.IsZero() {
		return ""
	}
	return Age(now, *at)
}
