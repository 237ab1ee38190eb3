package unit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: E-02
func TestControllerForbidsALateStartSequence(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Starting, "flow")
		p.change("reactor", func(unit *v1alpha1.Unit) {
			unit.Spec.Sequences = &v1alpha1.Sequences{Start: []v1alpha1.Step{{Wait: &scalar.Duration{Duration: time.Minute}}}}
		})
		p.runtimes.slow["reactor"] = true
		p.lead()
		policy := func() runtimeapi.StepPolicy {
			p.want("reactor", isa88.Starting)
			return p.runtimes.Contacts(nn("reactor"))[0].Reported.Desired.Steps
		}
		assert.Empty(t, policy())
		time.Sleep(commandLifetime + time.Second)
		assert.Equal(t, runtimeapi.StepsExpired, policy())
	})
}
