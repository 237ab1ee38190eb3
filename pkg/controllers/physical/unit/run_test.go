package unit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Req: E-11
func TestManualRunEndsAlthoughClockIsSetBack(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.idleWriters(writerOf("mixer", 1))
		p.change("mixer", func(u *v1alpha1.Unit) {
			u.Status.LastCommand = &v1alpha1.UnitCommandRecord{
				ID: "1", Command: v1alpha1.CommandStart, Actor: "alice", Reason: "batch 7", RequestedAt: at(0),
				Outcome: v1alpha1.CommandAccepted,
			}
			u.Status.LastCommand.RequestedAt = new(metav1.Now())
			u.Status.LastCommand.ManualFor = &metav1.Duration{Duration: time.Minute}
		})
		p.want("mixer", isa88.Running)
		p.clock.jump(-time.Hour)
		time.Sleep(time.Minute)
		p.want("mixer", isa88.Running)
		time.Sleep(time.Second)
		assert.Equal(t, v1alpha1.HoldCauseManual, p.want("mixer", isa88.Held).Status.Hold.Cause())
	})
}
