package permit

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

func tankConfig(t *testing.T) *config.Config {
	tag := func(name string, register int, role string) string {
		return fmt.Sprintf(`{"controlModule":"m","name":%q,"ioModule":"io","address":"holding:%d","dataType":"uint16",`+
			`"access":"ReadWrite",%s}`, name, register, role)
	}
	c, err := config.Parse(fmt.Appendf(nil, `{
		"unit":{"name":"u","uid":"u"},
		"modules":[{"name":"io","uid":"io","spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"}}}],
		"tags":[%s,%s,%s,%s],
		"logic":{
			"interlocks":[{"name":"full","tag":"m/size","above":90,"allows":["m/drain"]}],
			"sequences":{"stop":[{"write":{"tag":"m/command","value":"4"}}]}}}`,
		tag("size", 1, `"role":"Setpoint"`), tag("pump", 2, `"safeValue":"0"`),
		tag("drain", 3, `"safeValue":"0"`), tag("command", 4, `"role":"Command"`)))
	require.NoError(t, err)
	return c
}

func TestWhichValuesUsersMayWrite(t *testing.T) {
	const all = "size=1 pump=1 pump=0 drain=1 command=1 command=4 command=0"
	c := tankConfig(t)
	manual := func(u *UserWrites) { u.Desired.Run = &v1alpha1.UnitRun{Manual: &v1alpha1.ManualRun{}} }
	draining := func(u *UserWrites) {
		manual(u)
		u.Tolerated = []string{"full"}
	}
	for name, tc := range map[string]struct {
		change func(*UserWrites)
		want   string
	}{
		"automatic run":     {func(*UserWrites) {}, "size=1 pump=1 pump=0 drain=1"},
		"manual run":        {manual, all},
		"tolerated trip":    {draining, "size=1 pump=0 drain=1 command=4 command=0"},
		"Held":              {func(u *UserWrites) { u.Desired.State = isa88.Held }, "size=1"},
		"Stopped":           {func(u *UserWrites) { u.Desired.State = isa88.Stopped }, ""},
		"local hold":        {func(u *UserWrites) { u.Decision = localHold }, ""},
		"local completion":  {func(u *UserWrites) { u.Decision = localCompletion }, ""},
		"restarted":         {func(u *UserWrites) { u.FromServer = false }, ""},
		"stepped down":      {func(u *UserWrites) { u.SteppedDown = true }, ""},
		"expired lease":     {func(u *UserWrites) { u.LeaseEnd = testTime }, ""},
		"earlier Setpoints": {func(u *UserWrites) { u.AwaitsSetpoints = true }, ""},
		"outdated request":  {func(u *UserWrites) { u.Revision = 3 }, ""},
	} {
		u := UserWrites{Role: activeRole(), Config: c, Revision: 2}
		tc.change(&u)
		var allowed []string
		for write := range strings.FieldsSeq(all) {
			tag, value, _ := strings.Cut(write, "=")
			writes := []runtimeapi.TagWrite{{TagKey: runtimeapi.ParseTagKey("m/" + tag), Value: value}}
			if u.Check(runtimeapi.WriteRequest{Revision: 2, Writes: writes}, testTime) == nil {
				allowed = append(allowed, write)
			}
		}
		assert.Equal(t, tc.want, strings.Join(allowed, " "), name)
	}
}
