package unit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// Req: S-13
func TestStartWarnsAboutOutputsAndAlarms(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		for _, namespace := range []string{ns, "secret"} {
			m := &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "flow"}}
			m.Spec.Protocol = v1alpha1.ProtocolModbus
			m.Spec.Modbus = &v1alpha1.ModbusConnection{Endpoint: "tcp://192.0.2.1"}
			m.Status.State = v1alpha1.ModuleOnline
			p.store(moduleResource, m)
		}
		other := writerOf("secret", 1, 4)
		other.Namespace = "secret"
		p.store(moduleOfTags, other)
		mixer := writerOf("mixer", 1, 2, 3, 4)
		for i := 1; i < len(mixer.Spec.Tags); i++ {
			mixer.Spec.Tags[i].SafeValue = nil
		}
		mixer.Spec.Tags[1].Role = v1alpha1.TagRoleSetpoint
		mixer.Spec.Tags[2].Role = v1alpha1.TagRoleWatchdog
		mixer.Spec.Tags[3].Access = v1alpha1.AccessRead
		p.idleWriters(mixer, writerOf("press", 5))
		p.runtimes.set("mixer", func(u *fakeRuntime) {
			u.reported.Alarms = []runtimeapi.Alarm{{Summary: "tank/pressure above 80 bar\x00"}, {Summary: "ended", Until: time.Now()}}
		})
		time.Sleep(2 * time.Second)
		p.send("press", v1alpha1.CommandStart, false)
		assert.Empty(t, p.want("press", isa88.Running).Status.LastCommand.Warnings)
		p.send("mixer", v1alpha1.CommandStart, false)
		var reasons []string
		for _, warning := range p.want("mixer", isa88.Running).Status.LastCommand.Warnings {
			reasons = append(reasons, warning.Reason)
			golden.Record(t, warning.Message)
		}
		assert.Equal(t, []string{"AlarmsActive", "WrittenByOtherTag"}, reasons)
	})
}
