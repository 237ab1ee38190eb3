package controlmodule

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const ns = "site-north"

func inlet(tags ...v1alpha1.Tag) *v1alpha1.ControlModule {
	c := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "inlet", Generation: 3}}
	c.Spec.UnitRef.Name = "mixer"
	c.Spec.Tags = tags
	return c
}

func tag(name, module, address string) v1alpha1.Tag {
	return v1alpha1.Tag{
		Name: name, IOModuleRef: v1alpha1.IOModuleReference{Name: module}, Address: address, DataType: v1alpha1.DataTypeBool,
	}
}

func modbus(name string) *v1alpha1.IOModule {
	return &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: "tcp://192.0.2.1:502"},
		},
	}
}

// Req: P-14
func TestUnresolvedReferencesAreReported(t *testing.T) {
	many := make([]v1alpha1.Tag, 9)
	for i := range many {
		many[i] = tag(strings.Repeat("t", i+1), "flow", "nonsense")
	}
	for _, tc := range []struct {
		name     string
		tags     []v1alpha1.Tag
		noUnit   bool
		reason   string
		messages []string
	}{
		{name: "no references", reason: v1alpha1.ReasonResolved},
		{
			name:   "all references found",
			tags:   []v1alpha1.Tag{tag("a", "flow", "holding:1"), tag("b", "level", "coil:0")},
			reason: v1alpha1.ReasonResolved,
		},
		{name: "no Unit", noUnit: true, reason: v1alpha1.ReasonReferenceNotFound, messages: []string{"there is no Unit mixer"}},
		{name: "same missing module in two tags", tags: []v1alpha1.Tag{tag("a", "gone", "holding:1"), tag("b", "gone", "holding:2")},
			reason: v1alpha1.ReasonReferenceNotFound, messages: []string{"there is no IOModule gone"}},
		{name: "invalid address", tags: []v1alpha1.Tag{tag("a", "flow", "ns=2;i=5")},
			reason: v1alpha1.ReasonTagInvalid, messages: []string{"tag a.address", "on IOModule flow"}},
		{
			name:     "all problems, most important first",
			noUnit:   true,
			tags:     []v1alpha1.Tag{tag("a", "flow", "x"), tag("b", "gone", "holding:2")},
			reason:   v1alpha1.ReasonReferenceNotFound,
			messages: []string{"there is no Unit mixer; there is no IOModule gone; tag a.address"},
		},
		{name: "too many problems for the message", tags: many, reason: v1alpha1.ReasonTagInvalid, messages: []string{"and 4 more"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			reason, message, count := resolve(inlet(tc.tags...), !tc.noUnit, func(name string) *v1alpha1.IOModule {
				if name == "gone" {
					return nil
				}
				return modbus(name)
			})
			assert.Equal(t, tc.reason, reason, message)
			assert.Equal(t, len(tc.tags), count)
			for _, part := range tc.messages {
				assert.Contains(t, message, part)
				assert.LessOrEqual(t, strings.Count(message, "there is no IOModule gone"), 1, "%q", part)
			}
		})
	}
}

// Req: E-09
func TestHeartbeatThatProvesNothingIsReported(t *testing.T) {
	watchdog := tag("alive", "flow", "holding:1")
	watchdog.Access = v1alpha1.AccessWrite
	for heartbeat, want := range map[v1alpha1.DeviceHeartbeat]string{
		{Address: "holding:2"}: v1alpha1.ReasonResolved,
		{Address: "holding:1"}: v1alpha1.ReasonTagInvalid,
		{Channel: "missing"}:   v1alpha1.ReasonTagInvalid,
	} {
		module := modbus("flow")
		module.Spec.Heartbeat = &heartbeat
		reason, message, _ := resolve(inlet(watchdog), true, func(string) *v1alpha1.IOModule { return module })
		assert.Equal(t, want, reason, message)
	}
}

// Req: F-06
func TestTagsFromIsCountedAndChecked(t *testing.T) {
	module := modbus("flow")
	module.Spec.Channels = []v1alpha1.Channel{
		{Name: "a", Address: "holding:1"},
		{Name: "b", Address: "holding:2"},
		{Name: "many", Address: "input:0", Count: ptr.To[int32](2000)},
	}
	from := func(channels, prefix string) v1alpha1.TagSource {
		return v1alpha1.TagSource{IOModuleRef: v1alpha1.IOModuleReference{Name: "flow"}, Channels: []string{channels}, Prefix: prefix}
	}
	replaced := tag("a", "flow", "holding:1")
	for _, tc := range []struct {
		name    string
		sources []v1alpha1.TagSource
		count   int
		message string
	}{
		{"patterns", []v1alpha1.TagSource{from("a", ""), from("b", "x/")}, 2, "exist"},
		{"no match", []v1alpha1.TagSource{from("c*", "")}, 1, "tagsFrom[0]: IOModule flow declares no readable channel that matches c*"},
		{"same name twice", []v1alpha1.TagSource{from("b", ""), from("b", "")}, 2,
			"tagsFrom[1]: tag b already comes from tagsFrom[0]: set another prefix"},
		{"too many", []v1alpha1.TagSource{from("many", "1"), from("many", "2"), from("many", "3"), from("many", "4"), from("many", "5")},
			10_000, "more than 10000 tags"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := inlet(replaced)
			c.Spec.TagsFrom = tc.sources
			_, message, count := resolve(c, true, func(string) *v1alpha1.IOModule { return module })
			assert.Equal(t, tc.count, count)
			assert.Contains(t, message, tc.message)
		})
	}
}

// run runs the controller over the objects until the test ends.
func run(t *testing.T, objects ...runtime.Object) *fake.Clientset {
	client := fake.NewSimpleClientset(objects...)
	factory := informers.NewSharedInformerFactory(client, 0)
	physical := factory.Physical().V1alpha1()
	index, err := sharedindex.New(factory)
	require.NoError(t, err)
	c := New(Options{
		Client:         client.PhysicalV1alpha1(),
		ControlModules: caches.Of(physical.ControlModules()),
		Units:          caches.Of(physical.Units()),
		Index:          index,
		Clock:          clock.RealClock{},
	})
	ctx, cancel := context.WithCancel(context.Background())
	factory.Start(ctx.Done())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		assert.NoError(t, <-ended)
	})
	return client
}

// Req: S-08
func TestOnlyNewerTagHasOutputConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		writes := func(name string, second int64) *v1alpha1.ControlModule {
			out := tag("out", "flow", "holding:1")
			out.Access = v1alpha1.AccessReadWrite
			c := inlet(out)
			c.Name = name
			c.CreationTimestamp = metav1.NewTime(time.Unix(second, 0))
			return c
		}
		client := run(t, writes("newer", 2), writes("older", 1), modbus("flow"))
		taken := func(name, want string) {
			t.Helper()
			have := "nothing yet"
			testkit.Within(30*time.Second).Until(t, func() string {
				is, err := client.PhysicalV1alpha1().ControlModules(ns).Get(t.Context(), name, metav1.GetOptions{})
				require.NoError(t, err)
				if is.Status.ObservedGeneration != is.Generation {
					return name + ": the generation is not observed"
				}
				have = ""
				if condition := meta.FindStatusCondition(is.Status.Conditions, v1alpha1.ConditionOutputConflict); condition != nil {
					have = condition.Message
				}
				return testkit.Unless(have == want, "%s: have OutputConflict %q, want %q", name, have, want)
			})
		}
		taken("newer", "tag newer/out writes the same output as tag older/out: holding:1 of IOModule flow")
		taken("older", "")
		require.NoError(t, client.PhysicalV1alpha1().ControlModules(ns).Delete(t.Context(), "older", metav1.DeleteOptions{}))
		taken("newer", "")
	})
}

// Req: P-14
func TestConditionFollowsItsReferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := run(t, inlet(tag("a", "flow", "holding:1")))
		ctx := t.Context()
		becomes := func(what, want string) {
			t.Helper()
			got := ""
			testkit.Within(10*time.Second).Until(t, func() string {
				is, err := client.PhysicalV1alpha1().ControlModules(ns).Get(ctx, "inlet", metav1.GetOptions{})
				require.NoError(t, err)
				condition := meta.FindStatusCondition(is.Status.Conditions, v1alpha1.ConditionReferencesResolved)
				if condition != nil && is.Status.ObservedGeneration == is.Generation {
					got = string(condition.Status) + " " + condition.Reason
				}
				return testkit.Unless(got == want, "%s: have condition %q, want %q", what, got, want)
			})
		}
		becomes("no Unit", "False ReferenceNotFound")
		unit := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "mixer"}}
		_, err := client.PhysicalV1alpha1().Units(ns).Create(ctx, unit, metav1.CreateOptions{})
		require.NoError(t, err)
		becomes("Unit created", "False ReferenceNotFound")
		_, err = client.PhysicalV1alpha1().IOModules(ns).Create(ctx, modbus("flow"), metav1.CreateOptions{})
		require.NoError(t, err)
		becomes("module created", "True Resolved")
		changed := modbus("flow")
		changed.Generation = 2
		changed.Spec = v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolOPCUA}
		_, err = client.PhysicalV1alpha1().IOModules(ns).Update(ctx, changed, metav1.UpdateOptions{})
		require.NoError(t, err)
		becomes("module with another protocol", "False TagInvalid")
		require.NoError(t, client.PhysicalV1alpha1().IOModules(ns).Delete(ctx, "flow", metav1.DeleteOptions{}))
		becomes("module deleted", "False ReferenceNotFound")

		time.Sleep(2 * batchWindow)
		client.ClearActions()
		other := modbus("other")
		_, err = client.PhysicalV1alpha1().IOModules(ns).Create(ctx, other, metav1.CreateOptions{})
		require.NoError(t, err)
		time.Sleep(2 * batchWindow)
		for _, a := range client.Actions() {
			assert.NotEqual(t, "update", a.GetVerb(), "have write %v after an unrelated change, want none", a)
		}
	})
}

// Req: S-16
func TestUnitWithTooManyTagsIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		module := modbus("flow")
		module.Spec.Channels = []v1alpha1.Channel{{Name: "many", Address: "input:0", Count: ptr.To[int32](plantconfig.MaxTags)}}
		objects := []runtime.Object{module, &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "mixer"}}}
		for i := range plantconfig.MaxUnitTags/plantconfig.MaxTags + 1 {
			c := inlet()
			c.Name = string(rune('a' + i))
			c.Spec.TagsFrom = []v1alpha1.TagSource{{IOModuleRef: v1alpha1.IOModuleReference{Name: "flow"}, Channels: []string{"*"}}}
			objects = append(objects, c)
		}
		client := run(t, objects...).PhysicalV1alpha1().ControlModules(ns)
		expect := func(reason string) {
			t.Helper()
			time.Sleep(recountDelay)
			c, err := client.Get(t.Context(), "a", metav1.GetOptions{})
			require.NoError(t, err)
			have := meta.FindStatusCondition(c.Status.Conditions, v1alpha1.ConditionReferencesResolved)
			if assert.NotNil(t, have) {
				assert.Equal(t, reason, have.Reason)
			}
		}
		expect(v1alpha1.ReasonTagInvalid)
		require.NoError(t, client.Delete(t.Context(), "b", metav1.DeleteOptions{}))
		expect(v1alpha1.ReasonResolved)
	})
}
