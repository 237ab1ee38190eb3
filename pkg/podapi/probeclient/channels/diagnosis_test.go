package channels

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalfake "github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

func objectOf[T any](t *testing.T, name, format string, args ...any) *T {
	object := new(T)
	text := `{"metadata":{"namespace":"site-a","name":"` + name + `"},` + fmt.Sprintf(format, args...) + `}`
	require.NoError(t, json.Unmarshal([]byte(text), object))
	return object
}

// Req: F-09, E-01
func TestDiagnosisCoversWhatUnitsAllow(t *testing.T) {
	const (
		ofTags   = "[1s: tank/a=holding:1 tank/b=holding:2] [5s: tank/c=holding:7]"
		ofOthers = " [0s: spare[0]=holding:20 spare[1]=holding:21]"
		device   = `"spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://%s","unitID":%d},"channels":[
			{"name":"b","address":"holding:2","dataType":"uint16"},{"name":"spare","address":"holding:20","dataType":"uint16","count":2},
			{"name":"valve","address":"coil:1","access":"Write"}]},"status":{"probePodName":"network-io-probe"}`
	)
	for _, c := range []struct{ name, state, period, host, want string }{
		{"at rest", "Idle", "100ms", "gateway", ofTags + ofOthers},
		{"held", "Held", "100ms", "gateway", ofTags + ofOthers},
		{"another line", "Running", "100ms", "plc", ofTags + ofOthers},
		{"running", "Running", "1s", "gateway", ofTags},
		{"short period", "Running", "500ms", "gateway", ""},
		{"stopping", "Stopping", "500ms", "gateway", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			diagnosed := objectOf[physical.IOModule](t, "mixer", device, "gateway", 1)
			index := plantconfig.NewIndex()
			index.Update(nil, diagnosed)
			index.Update(nil, objectOf[physical.IOModule](t, "meter", device, c.host, 2))
			index.Update(nil, objectOf[physical.ControlModule](t, "tank", `"spec":{"unitRef":{"name":"missing"},"tags":[
				{"name":"a","ioModuleRef":{"name":"mixer"},"address":"holding:1","dataType":"uint16"},
				{"name":"b","ioModuleRef":{"name":"mixer"},"channel":"b"},
				{"name":"c","ioModuleRef":{"name":"mixer"},"address":"holding:7","dataType":"uint16","period":"5s"},
				{"name":"d","ioModuleRef":{"name":"mixer"},"address":"holding:8","dataType":"uint16","access":"Write"},
				{"name":"e","ioModuleRef":{"name":"meter"},"address":"holding:9","dataType":"uint16"}]}`))
			index.Update(nil, objectOf[physical.ControlModule](t, "oven", `"spec":{"unitRef":{"name":"baking"},"tags":[
				{"name":"heat","ioModuleRef":{"name":"meter"},"address":"holding:1","dataType":"uint16","period":%q}]}`, c.period))
			unit := objectOf[physical.Unit](t, "baking",
				`"spec":{"interlocks":[{"name":"hot","tag":"oven/heat","above":90}]},"status":{"state":%q}`, c.state)

			var groups []any
			reader := NewReader(corefake.New(pod()).CoreV1(), physicalfake.NewSimpleClientset(unit).PhysicalV1alpha1(), index,
				func(_ context.Context, _, _, _ string, query probeapi.ChannelQuery) (*probeapi.ChannelPage, error) {
					for _, group := range query.Groups {
						texts := []string{group.Period.String() + ":"}
						for _, channel := range group.Channels {
							texts = append(texts, channel.Name+"="+channel.Address)
						}
						groups = append(groups, texts)
					}
					return &probeapi.ChannelPage{Quirks: []quirk.Finding{quirk.Set("it is wrong", "spec.modbus.x", "it's")}}, nil
				})
			page, err := reader.Page(t.Context(), diagnosed, probeapi.ChannelQuery{Quirks: true})
			require.NoError(t, err)
			assert.Equal(t, "["+c.want+"]", fmt.Sprint(groups))
			assert.JSONEq(t, `{"spec":{"modbus":{"x":"it's"}}}`, page.Quirks[0].Patch)
			if c.want == ofTags+ofOthers {
				assert.Len(t, page.Quirks, 1)
			} else {
				assert.Equal(t, couldHold("baking").Evidence, page.Quirks[1].Evidence)
				assert.Equal(t, physical.QuirkIncomplete, page.Quirks[1].Type)
			}
			if c.state != "Idle" {
				return
			}

			// The Unit starts during the diagnosis.
			synctest.Test(t, func(t *testing.T) {
				reader.ask = func(ctx context.Context, _, _, _ string, _ probeapi.ChannelQuery) (*probeapi.ChannelPage, error) {
					time.Sleep(5 * time.Second)
					assert.NoError(t, ctx.Err())
					unit.Status.State = "Running"
					_, err := reader.objects.Units(unit.Namespace).UpdateStatus(ctx, unit, metav1.UpdateOptions{})
					assert.NoError(t, err)
					time.Sleep(2 * startPollInterval)
					return &probeapi.ChannelPage{}, ctx.Err()
				}
				page, err := reader.Page(t.Context(), diagnosed, probeapi.ChannelQuery{Quirks: true})
				require.NoError(t, err)
				require.Len(t, page.Quirks, 1)
				assert.Equal(t, couldHold("baking").Evidence, page.Quirks[0].Evidence)
			})
		})
	}
}
