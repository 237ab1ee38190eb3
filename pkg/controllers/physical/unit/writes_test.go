package unit

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Req: E-09
func TestRolesComeFromTheControlModules(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		mixer := writerOf("mixer", 1, 2)
		mixer.Spec.Tags[1].SafeValue = nil
		mixer.Spec.Tags[1].Role = v1alpha1.TagRoleSetpoint
		p.idleWriters(mixer)
		p.send("mixer", v1alpha1.CommandStart, false)
		p.want("mixer", isa88.Running)
		p.change("mixer", func(u *v1alpha1.Unit) {
			for _, tag := range []string{"mixer/t000", "mixer/t001", "mixer/gone", "gone/t000"} {
				u.Status.Writes = append(u.Status.Writes, v1alpha1.TagWriteRecord{Tag: tag, Outcome: v1alpha1.WriteDone})
			}
		})
		assert.Len(t, p.want("mixer", isa88.Running).Status.Writes, 2)
		p.send("mixer", v1alpha1.CommandHold, false)
		assert.Equal(t, []v1alpha1.TagWriteRecord{{Tag: "mixer/t001", Outcome: v1alpha1.WriteDone}},
			p.want("mixer", isa88.Held).Status.Writes)
	})
}
