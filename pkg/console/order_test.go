package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// click is an action that reaches the console. The clicks of a test arrive 100 ms apart.
type click struct {
	// what is a command or TAG=VALUE. It is for the Unit oven, unless it ends with "@UNIT".
	what string
	// stalled is the time that the click has spent in the connection, and takes is the time until the cluster responds.
	stalled, takes time.Duration
	// errors are the responses to the requests. The command retries after a 503.
	errors []error
	// reply is the beginning of the error that the page shows.
	reply string
}

func (c click) action(t *testing.T, uptime time.Duration) *Action {
	what, unit, named := strings.Cut(c.what, "@")
	if !named {
		unit = "oven"
	}
	text := fmt.Sprintf(`{"command": {"unit": %q, "name": %q}}`, unit, what)
	if tag, value, isWrite := strings.Cut(what, "="); isWrite {
		text = fmt.Sprintf(`{"write": {"unit": %q, "tag": "oven/%s", "value": %q}}`, unit, tag, value)
	} else if what == "recover" {
		text = `{"recover": {"unit": "oven"}}`
	}
	action := &Action{Uptime: new((uptime - c.stalled).Milliseconds())}
	require.NoError(t, json.Unmarshal([]byte(text), action))
	return action
}

// ovenSession returns the session of a page that has been open for an hour.
func ovenSession(t *testing.T) *session {
	tag := func(name string, role physical.TagRole, safeValue *string) physical.Tag {
		tag := tagOf(name, "io")
		tag.Role = role
		tag.SafeValue = safeValue
		return tag
	}
	part := partOf("oven", tag("heater", "", new("0")), tag("fan", "", new("1")), tag("target", physical.TagRoleSetpoint, nil),
		tag("start", physical.TagRoleCommand, nil), tag("stop", physical.TagRoleCommand, nil))
	belt := tag("belt", "", new("0"))
	belt.IOModuleRef.Name = "drive"
	part.Spec.Tags = append(part.Spec.Tags, belt)
	oven := mixer("oven", func(u *physical.Unit) {
		u.Spec.Sequences = &physical.Sequences{Stop: []physical.Step{{Write: &physical.WriteStep{Tag: "oven/stop", Value: "1"}}}}
	})
	cluster := fake.NewSimpleClientset(oven, part, device("io", physical.ModuleOnline), device("drive", physical.ModuleOnline))
	user := operatorOf(t.Context(), cluster)
	siteOf(user)
	return &session{cluster: user, reader: user.follow("site-a"), began: time.Now().Add(-time.Hour)}
}

// Req: U-03, U-04
func TestActionsOfAPageKeepTheirOrder(t *testing.T) {
	const second = time.Second
	const expired, canceled = "Not sent within", "Canceled"
	refused := apierrors.NewConflict(physical.Resource("units"), "oven", errors.New("not allowed"))
	unavailable := apierrors.NewServiceUnavailable("failover")
	for name, test := range map[string]struct {
		clicks []click
		// sent has each request, with the second in which it begins.
		sent       string
		pageCloses bool
		// delay is the response time of pings.
		delay time.Duration
	}{
		"writes to a tag": {
			clicks: []click{{what: "heater=1", takes: second}, {what: "heater=0", takes: second}, {what: "heater=2"}},
			sent:   "heater=1 0, heater=0 1, heater=2 2",
		},
		"START follows its Setpoint": {clicks: []click{{what: "target=9", takes: second}, {what: "START"}}, sent: "target=9 0, START 1"},
		"safe value passes other tags": {
			clicks: []click{{what: "heater=1", takes: second}, {what: "fan=1"}}, sent: "heater=1 0, fan=1 0.1",
		},
		"stop button follows start button": {
			clicks: []click{{what: "start=1", takes: second}, {what: "stop=1"}}, sent: "start=1 0, stop=1 1",
		},
		"stop button passes another device": {
			clicks: []click{{what: "belt=1", takes: second}, {what: "stop=1"}}, sent: "belt=1 0, stop=1 0.1",
		},
		"stop button passes a safe value": {
			clicks: []click{{what: "heater=0", takes: second}, {what: "stop=1"}}, sent: "heater=0 0, stop=1 0.1",
		},
		"longest pulse": {clicks: []click{{what: "start=1", takes: 6 * second}}, sent: "start=1 0"},
		"Units are independent": {
			clicks: []click{{what: "heater=1", takes: second}, {what: "heater=2"}, {what: "START@press"}, {what: "HOLD@dryer"}},
			sent:   "heater=1 0, START@press 0.2, HOLD@dryer 0.3, heater=2 1",
		},
		"short stall": {clicks: []click{{what: "heater=1", stalled: 4 * second}}, sent: "heater=1 0"},
		"long stall expires what can start": {clicks: []click{
			{what: "heater=1", stalled: 5 * second, reply: expired}, {what: "fan=0", stalled: time.Minute, reply: expired},
			{what: "target=0", stalled: time.Minute, reply: expired}, {what: "start=1", stalled: time.Minute, reply: expired},
			{what: "START", stalled: time.Minute, reply: expired}, {what: "RESET", stalled: time.Minute, reply: expired},
			{what: "recover", stalled: time.Minute, reply: expired}, {what: "unknown=0", stalled: time.Minute, reply: expired},
		}},
		"long stall expires no stop": {
			clicks: []click{
				{what: "heater=0.0", stalled: time.Minute}, {what: "fan=1", stalled: time.Minute}, {what: "stop=1", stalled: time.Minute},
				{what: "start=0", stalled: time.Minute}, {what: "ABORT", stalled: time.Minute},
			},
			sent: "heater=0.0 0, fan=1 0.1, stop=1 0.2, start=0 0.3, ABORT 0.4",
		},
		"waiting counts as age": {
			clicks: []click{{what: "heater=0", takes: 20 * second}, {what: "heater=1", reply: expired}, {what: "heater=0"}},
			sent:   "heater=0 0, heater=0 20",
		},
		"stall between console and cluster": {
			clicks: []click{{what: "heater=1", takes: time.Minute, reply: "The cluster"}, {what: "heater=0"}},
			sent:   "heater=1 0, heater=0 10",
		},
		"slow cluster": {
			clicks: []click{{what: "target=9", takes: 8 * second}, {what: "START", takes: 8 * second}, {what: "heater=1", reply: expired}},
			sent:   "target=9 0, START 8", delay: 8 * second,
		},
		"slow cluster extends no stall": {clicks: []click{{what: "START", stalled: 6 * second, reply: expired}}, delay: 8 * second},
		"stop cancels what waits": {
			clicks: []click{
				{what: "heater=1", takes: second}, {what: "START", reply: canceled}, {what: "heater=2", reply: canceled},
				{what: "HOLD", errors: []error{nil, refused}},
			},
			sent: "heater=1 0, HOLD 0.3, HOLD 1",
		},
		"stop keeps a safe value": {
			clicks: []click{{what: "heater=0", takes: second}, {what: "heater=0"}, {what: "STOP"}},
			sent:   "heater=0 0, STOP 0.2, heater=0 1",
		},
		"stop overtakes START": {
			clicks: []click{{what: "START", takes: second}, {what: "HOLD", errors: []error{refused}}}, sent: "START 0, HOLD 0.1, HOLD 1",
		},
		"repeated stop fails": {
			clicks: []click{{what: "START", takes: second}, {what: "STOP", errors: []error{nil, errors.New("lost")}, reply: "The cluster"}},
			sent:   "START 0, STOP 0.1, STOP 1",
		},
		"stop ends retries": {
			clicks: []click{{what: "START", errors: []error{unavailable}, reply: "Superseded"}, {what: "HOLD"}},
			sent:   "START 0, HOLD 0.1, HOLD 1",
		},
		"stop follows a finished action once": {clicks: []click{{what: "START"}, {what: "HOLD"}}, sent: "START 0, HOLD 0.1"},
		"stop does not wait for a stop": {
			clicks: []click{{what: "HOLD", takes: second}, {what: "ABORT"}, {what: "RESET"}}, sent: "HOLD 0, ABORT 0.1, RESET 1",
		},
		"page closes": {
			clicks: []click{
				{what: "heater=1", takes: second, reply: "The cluster"}, {what: "heater=2", reply: expired},
				{what: "heater=0", takes: second},
			},
			sent: "heater=1 0, heater=0 0.3", pageCloses: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := ovenSession(t)
				s.delay = test.delay
				ctx, closePage := context.WithCancel(t.Context())
				defer closePage()
				began := time.Now()
				var mu sync.Mutex
				var sent []string
				for _, c := range test.clicks {
					run := s.inOrder(c.action(t, time.Since(s.began)), c.sender(func() {
						mu.Lock()
						defer mu.Unlock()
						sent = append(sent, c.what+" "+strconv.FormatFloat(time.Since(began).Seconds(), 'g', -1, 64))
					}))
					s.actions.Go(func() {
						if _, err := run(ctx, s.Timers); c.reply == "" {
							assert.NoError(t, err, c.what)
						} else if assert.Error(t, err, c.what) {
							assert.Regexp(t, "^"+c.reply, snapshot.ExplainError(err), c.what)
						}
					})
					time.Sleep(100 * time.Millisecond)
				}
				if test.pageCloses {
					closePage()
				}
				s.actions.Wait()
				assert.Equal(t, test.sent, strings.Join(sent, ", "))
			})
		})
	}
}

// sender returns a function that behaves like the requests of a click. It calls record at the beginning of each.
func (c click) sender(record func()) actionFunc {
	return func(ctx context.Context, timers frontend.Timers) (any, error) {
		for ctx.Err() == nil {
			record()
			err := frontend.RealTimers().Pause(ctx, c.takes)
			if len(c.errors) > 0 {
				err = c.errors[0]
				c.errors = c.errors[1:]
			}
			if !apierrors.IsServiceUnavailable(err) {
				return nil, err
			}
			_ = timers.Pause(ctx, time.Second)
		}
		return nil, ctx.Err()
	}
}
