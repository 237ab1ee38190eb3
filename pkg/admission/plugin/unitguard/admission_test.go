package unitguard

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

const namespace = admissiontest.Namespace

// reviewer allows the verb for the given names of Units. "" means all Units. It never allows the verb denied.
type reviewer struct {
	may    []string
	denied string
	err    error
	asked  []authorizer.Attributes
}

func (r *reviewer) Authorize(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	r.asked = append(r.asked, a)
	if r.err != nil {
		return authorizer.DecisionNoOpinion, "", r.err
	}
	if a.GetVerb() == r.denied {
		return authorizer.DecisionNoOpinion, "", nil
	}
	if slices.Contains(r.may, "") || (a.GetName() != "" && slices.Contains(r.may, a.GetName())) {
		return authorizer.DecisionAllow, "", nil
	}
	return authorizer.DecisionNoOpinion, "", nil
}

// unitPlant contains the objects that the plugin can read.
type unitPlant struct {
	objects []runtime.Object
	failing string // resource that cannot be read
	reviewer
	informed, live *corev1.Namespace
	liveErr        error
	unsynced       bool
	// overrides are added to the status of Units, by their names.
	overrides map[string][]physical.TimedOverride
	// restore is the ID of a restore that is not processed yet.
	restore string
	// guard, if set, validates all writes.
	guard    *Plugin
	warnings admissiontest.Warnings
}

// unlocks returns overrides that let a user edit Units for some time.
func unlocks(user string, duration time.Duration, units ...string) map[string][]physical.TimedOverride {
	overrides := map[string][]physical.TimedOverride{}
	for _, name := range units {
		overrides[name] = []physical.TimedOverride{
			{Type: physical.OverrideUnlock, Subject: user, Actor: "olga", Until: metav1.NewTime(time.Now().Add(duration))},
		}
	}
	return overrides
}

// withOverrides returns a Unit with its overrides, and any other object as it is.
func (p *unitPlant) withOverrides(object runtime.Object) runtime.Object {
	if u, ok := object.(*physical.Unit); ok && p.overrides[u.Name] != nil {
		return changed(u, func(u *physical.Unit) { u.Status.TimedOverrides = p.overrides[u.Name] })
	}
	return object
}

func site(terminating bool) *corev1.Namespace {
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}
	if terminating {
		ns.DeletionTimestamp = new(metav1.NewTime(time.Unix(0, 0)))
	}
	return ns
}

func (p *unitPlant) plugin(t *testing.T) *Plugin {
	t.Helper()
	client := fake.NewSimpleClientset()
	cached := informers.NewSharedInformerFactory(client, 0)
	for _, object := range p.objects {
		require.NoError(t, client.Tracker().Add(p.withOverrides(object)))
		if u, ok := object.(*physical.Unit); ok {
			require.NoError(t, cached.Physical().V1alpha1().Units().Informer().GetIndexer().Add(u))
		}
	}
	if p.failing != "" {
		client.PrependReactor("*", p.failing, func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, errors.New("the store is away")
		})
	}
	guard := New(Dependencies{
		PendingRestore: func(context.Context) (string, error) { return p.restore, nil },
		Client:         client,
		Informers:      cached,
		Index:          &sharedindex.Index{Index: plantconfig.NewIndex()},
		Authorizer:     &p.reviewer,
		Server:         request.NewServerIdentity(admissiontest.Loopback),
		Namespaces:     admissiontest.NewNamespaces(t, p.informed, p.live, p.liveErr),
	})
	for _, object := range p.objects {
		if object, ok := object.(metav1.Object); ok {
			guard.index.Update(nil, object)
		}
	}
	guard.Synced = func() bool { return !p.unsynced }
	return guard
}

// write validates an update, a deletion (updated is nil) or a creation (stored is nil). The request of a deletecollection has no name.
func (p *unitPlant) write(t *testing.T, stored, updated runtime.Object, as string, named bool) error {
	t.Helper()
	operation := admission.Update
	object := stored
	if updated == nil {
		operation = admission.Delete
	}
	if stored == nil {
		operation = admission.Create
		object = updated
	}
	group := physical.GroupName
	resource := ""
	name := ""
	switch object := object.(type) {
	case *physical.Unit:
		resource = "units"
		name = object.Name
	case *physical.ControlModule:
		resource = "controlmodules"
		name = object.Name
	case *physical.IOModule:
		resource = "iomodules"
		name = object.Name
	case *physical.Controller:
		resource = "controllers"
		name = object.Name
	case *physical.DeviceProfile:
		resource = "deviceprofiles"
		name = object.Name
	case *talos.TalosMachine:
		group = talos.GroupName
		resource = "talosmachines"
		name = object.Name
	}
	if !named {
		name = ""
	}
	guard := p.guard
	if guard == nil {
		guard = p.plugin(t)
	}
	ctx := warning.WithWarningRecorder(t.Context(), &p.warnings)
	return guard.Validate(ctx, admission.NewAttributesRecord(updated, p.withOverrides(stored), schema.GroupVersionKind{}, namespace, name,
		schema.GroupVersionResource{Group: group, Version: "v1alpha1", Resource: resource}, "", operation, nil, false,
		&user.DefaultInfo{Name: as}), nil)
}

func objectMeta(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: namespace, Name: name}
}

func servedUnit(name string, state physical.UnitState) *physical.Unit {
	return &physical.Unit{ObjectMeta: objectMeta(name), Status: physical.UnitStatus{State: state}}
}

// controlModule returns a ControlModule with one tag for each IOModule.
func controlModule(name, unit string, modules ...string) *physical.ControlModule {
	module := &physical.ControlModule{ObjectMeta: objectMeta(name),
		Spec: physical.ControlModuleSpec{UnitRef: physical.UnitReference{Name: unit}}}
	for i, ref := range modules {
		module.Spec.Tags = append(module.Spec.Tags, physical.Tag{
			Name: fmt.Sprint("t", i), Address: fmt.Sprint("holding:", i),
			DataType: "uint16", IOModuleRef: physical.IOModuleReference{Name: ref},
		})
	}
	return module
}

func storedUnit(state physical.UnitState) *physical.Unit {
	return &physical.Unit{ObjectMeta: objectMeta("mixer"), Status: physical.UnitStatus{State: state}, Spec: physical.UnitSpec{
		UnknownHoldAfter: &scalar.Duration{Duration: time.Minute},
	}}
}

func storedControlModule() *physical.ControlModule {
	return &physical.ControlModule{ObjectMeta: objectMeta("drive"), Spec: physical.ControlModuleSpec{
		UnitRef: physical.UnitReference{Name: "mixer"},
		Tags: []physical.Tag{
			{
				Name:            "speed",
				IOModuleRef:     physical.IOModuleReference{Name: "press"},
				Address:         "holding:1",
				DataType:        physical.DataTypeUint16,
				Access:          physical.AccessReadWrite,
				Period:          &scalar.Duration{Duration: time.Second},
				SafeValue:       new("0"),
				Scaling:         &physical.Scaling{Factor: new(0.1)},
				EngineeringUnit: "1/min",
			},
			{
				Name:        "level",
				IOModuleRef: physical.IOModuleReference{Name: "press"},
				Address:     "holding:2",
				DataType:    physical.DataTypeUint16,
				Access:      physical.AccessRead,
				Scaling:     &physical.Scaling{Factor: new(0.1)},
			},
		},
	}}
}

func storedIOModule() *physical.IOModule {
	return &physical.IOModule{ObjectMeta: objectMeta("press"), Spec: physical.IOModuleSpec{
		Protocol: physical.ProtocolModbus,
		Modbus: &physical.ModbusConnection{
			Endpoint: "tcp://192.0.2.1",
			UnitID:   new(int32(1)),
			ModbusSettings: physical.ModbusSettings{
				WordOrder: physical.WordOrderABCD, Addressing: physical.ModbusAddressingZeroBased, MaxConnections: new(int32(4)),
			},
		},
		Probe: &physical.ProbeSettings{
			Period:           &scalar.Duration{Duration: 500 * time.Millisecond},
			Timeout:          &scalar.Duration{Duration: 500 * time.Millisecond},
			SuccessThreshold: new(int32(3)),
		},
	}}
}

func changed[T runtime.Object](stored T, edits ...func(T)) T {
	updated := stored.DeepCopyObject().(T)
	for _, edit := range edits {
		edit(updated)
	}
	return updated
}

// write is an edit of P-16a, or a similar edit that is harmless.
type write struct {
	name            string
	stored, updated runtime.Object
	// needs is the expected effect in the error, or "" if the edit is harmless.
	needs string
}

func writes() []write {
	u := storedUnit(physical.UnitRunning)
	c := storedControlModule()
	m := storedIOModule()
	unit := func(name, needs string, edit func(*physical.Unit)) write {
		return write{"Unit: " + name, u, changed(u, edit), needs}
	}
	module := func(name, needs string, edit func(*physical.ControlModule)) write {
		return write{"ControlModule: " + name, c, changed(c, edit), needs}
	}
	device := func(name, needs string, edit func(*physical.IOModule)) write {
		return write{"IOModule: " + name, m, changed(m, edit), needs}
	}
	sim := &physical.Controller{
		ObjectMeta: objectMeta("sim"), Spec: physical.ControllerSpec{Simulation: true, Heartbeat: physical.HeartbeatManaged},
	}
	controller := func(name, needs string, edit func(*physical.Controller)) write {
		return write{"Controller: " + name, sim, changed(sim, edit), needs}
	}
	finalized := func(meta *metav1.ObjectMeta) {
		meta.DeletionTimestamp = &metav1.Time{}
		meta.Finalizers = []string{"test.example/hold"}
	}
	dying := changed(c, func(c *physical.ControlModule) { finalized(&c.ObjectMeta) })
	dyingDevice := changed(m, func(m *physical.IOModule) { finalized(&m.ObjectMeta) })
	labelled := func(meta *metav1.ObjectMeta) { meta.Labels = map[string]string{"a": "b"} }

	newTag := func(name, needs string, edit func(*physical.Tag)) write {
		tag := physical.Tag{Name: "new", Address: "holding:77", DataType: "uint16", IOModuleRef: physical.IOModuleReference{Name: "press"}}
		edit(&tag)
		return module("new tag "+name, needs, func(c *physical.ControlModule) { c.Spec.Tags = append(c.Spec.Tags, tag) })
	}
	twoOutputs := changed(c, func(c *physical.ControlModule) { c.Spec.Tags[1].SafeValue = new("1") })
	reverse := func(c *physical.ControlModule) { slices.Reverse(c.Spec.Tags) }
	const heldFirst = "the Unit is held first, because it loses the output of tag drive/speed"

	return []write{
		{"Unit: deletion", u, nil, `delete Unit "mixer"`},
		unit("Unknown never holds", "unknownHoldAfter 1m0s → 0s", func(u *physical.Unit) { u.Spec.UnknownHoldAfter.Duration = 0 }),
		unit("another node", `nodeSelector none → {"zone":"b"}`, func(u *physical.Unit) {
			u.Spec.NodeSelector = map[string]string{"zone": "b"}
		}),
		unit("empty selector", "", func(u *physical.Unit) { u.Spec.NodeSelector = map[string]string{} }),
		unit("a label", "", func(u *physical.Unit) { labelled(&u.ObjectMeta) }),
		unit("no change", "", func(*physical.Unit) {}),

		{"ControlModule: deletion", c, nil, `delete ControlModule "drive"`},
		{"ControlModule: last finalizer removed", dying,
			changed(dying, func(c *physical.ControlModule) { c.Finalizers = nil }), `delete ControlModule "drive"`},
		{"ControlModule: one of two finalizers removed",
			changed(dying, func(c *physical.ControlModule) { c.Finalizers = append(c.Finalizers, "a/b") }), dying, ""},
		module("monitorOnly", "monitorOnly", func(c *physical.ControlModule) { c.Spec.MonitorOnly = true }),
		module("moved to another Unit", heldFirst, func(c *physical.ControlModule) { c.Spec.UnitRef.Name = "press" }),
		module("tag removed", "tag drive/level is removed", func(c *physical.ControlModule) { c.Spec.Tags = c.Spec.Tags[:1] }),
		module("tag renamed", "tag drive/level is removed", func(c *physical.ControlModule) { c.Spec.Tags[1].Name = "height" }),
		module("input moved", "tag drive/level: address holding:2 → holding:9", func(c *physical.ControlModule) {
			c.Spec.Tags[1].Address = "holding:9"
		}),
		module("output moved", heldFirst, func(c *physical.ControlModule) { c.Spec.Tags[0].Address = "holding:9" }),
		module("safe value removed", heldFirst, func(c *physical.ControlModule) { c.Spec.Tags[0].SafeValue = nil }),
		module("another safe value", "safeValue 0 → 100", func(c *physical.ControlModule) { c.Spec.Tags[0].SafeValue = new("100") }),
		{"ControlModule: safe value added", c, twoOutputs, "tag drive/level: safeValue none → 1"},
		{"ControlModule: outputs reordered", twoOutputs, changed(twoOutputs, reverse), "another order"},
		module("inputs reordered", "", reverse),
		newTag("that only reads", "tag drive/new: new", func(*physical.Tag) {}),
		newTag("with a safe value", "tag drive/new: new", func(t *physical.Tag) { t.SafeValue = new("100") }),
		newTag("with a pulse", "tag drive/new: new", func(t *physical.Tag) { t.Pulse = &scalar.Duration{Duration: time.Second} }),
		newTag("that users write", "tag drive/new: new", func(t *physical.Tag) { t.Access = physical.AccessWrite }),
		{"ControlModule: new", nil, changed(c, func(c *physical.ControlModule) {
			c.Name = "new"
			c.Spec.Tags = c.Spec.Tags[1:]
		}), "tag new/level: new"},
		{"ControlModule: new, with an output", nil, changed(c, func(c *physical.ControlModule) { c.Name = "new" }),
			`create ControlModule "new"`},
		module("a label", "", func(c *physical.ControlModule) { labelled(&c.ObjectMeta) }),

		{"IOModule: deletion", m, nil, `delete IOModule "press"`},
		{"IOModule: last finalizer removed", dyingDevice,
			changed(dyingDevice, func(m *physical.IOModule) { m.Finalizers = nil }), `delete IOModule "press"`},
		device("shorter timeout", "IOModule press: probe.timeout 500ms → 50ms", func(m *physical.IOModule) {
			m.Spec.Probe.Timeout.Duration /= 10
		}),
		device("another profile", "profileRef", func(m *physical.IOModule) {
			m.Spec.ProfileRef = &physical.DeviceProfileReference{Name: "v2"}
		}),
		device("a label", "", func(m *physical.IOModule) { labelled(&m.ObjectMeta) }),
		{"IOModule: new, on the line", nil, changed(m, func(m *physical.IOModule) { m.Name = "new" }), "a line that the Unit uses"},
		{"IOModule: new, on another line", nil, changed(m, func(m *physical.IOModule) {
			m.Name = "new"
			m.Spec.Modbus.Endpoint = "tcp://h"
		}), ""},
		{"IOModule: new, with an output", nil, changed(m, func(m *physical.IOModule) { m.Name = "missing" }), "IOModule missing: created"},

		{"Controller: deletion", sim, nil, `delete Controller "sim"`},
		controller("no heartbeat", "heartbeat Managed → Suspended", func(c *physical.Controller) {
			c.Spec.Heartbeat = physical.HeartbeatSuspended
		}),
		controller("a label", "", func(c *physical.Controller) { labelled(&c.ObjectMeta) }),
		{"TalosMachine: deletion", &talos.TalosMachine{ObjectMeta: objectMeta("pc")}, nil, `delete TalosMachine "pc"`},
		{"Controller: without IOModules", changed(sim, func(c *physical.Controller) { c.Name = "spare" }), nil, ""},
	}
}

// drives reports whether the write is also guarded in Stopped, Aborted and Complete.
func (w write) drives() bool {
	return w.rewrites() || w.name == "Unit: another node" || w.name == "ControlModule: outputs reordered"
}

// rewrites reports whether the runtime would then write something else in these states.
func (w write) rewrites() bool {
	return slices.Contains([]string{
		"ControlModule: output moved", "ControlModule: another safe value", "ControlModule: safe value added",
		"ControlModule: new tag with a safe value", "ControlModule: new, with an output",
		"IOModule: new, with an output", "ControlModule: new tag with a pulse",
	}, w.name)
}

// in puts all Units of a write into a state.
func (w write) in(state physical.UnitState) (write, []runtime.Object) {
	if stored, ok := w.stored.(*physical.Unit); ok {
		w.stored = changed(stored, func(u *physical.Unit) { u.Status.State = state })
		if updated, ok := w.updated.(*physical.Unit); ok && updated != nil {
			w.updated = changed(updated, func(u *physical.Unit) { u.Status.State = state })
		}
	}
	valve := controlModule("valve", "mixer", "missing")
	valve.Spec.Tags[0].SafeValue = new("0")
	heated := &physical.IOModule{ObjectMeta: objectMeta("heater"), Spec: physical.IOModuleSpec{
		Protocol: physical.ProtocolSimulation, ControllerRef: &physical.ControllerReference{Name: "sim"},
	}}
	onMachine := &physical.Controller{
		ObjectMeta: objectMeta("sim"), Spec: physical.ControllerSpec{MachineRef: &physical.MachineReference{Name: "pc"}},
	}
	return w, []runtime.Object{
		onMachine,
		storedIOModule(), servedUnit("mixer", state), servedUnit("other", physical.UnitRunning),
		controlModule("drive", "mixer", "press", "press"),
		controlModule("pump", "other", "tank"), valve, heated, controlModule("heating", "mixer", "heater"),
	}
}

// The test covers every edit in every state: with an unlock, with the verb, with neither, and when the host cluster does not respond.
//
// Req: P-16a, S-08, A-13
func TestEditsOfActiveUnitsNeedAnUnlock(t *testing.T) {
	const ok, forbidden = http.StatusOK, http.StatusForbidden
	all := reviewer{may: []string{""}}
	bypass := unlocks("ada", time.Hour, "mixer")
	bypass["mixer"][0].Type = physical.OverrideBypass
	users := []struct {
		name string
		unitPlant
		// locked is the result if the edit needs an unlock, and atRest if the verb is enough.
		locked, atRest int32
	}{
		{"unlock", unitPlant{overrides: unlocks("ada", time.Hour, "mixer")}, ok, ok},
		{"expired unlock", unitPlant{overrides: unlocks("ada", -time.Second, "mixer")}, forbidden, forbidden},
		{"unlock for another user", unitPlant{overrides: unlocks("bob", time.Hour, "mixer"), reviewer: all}, forbidden, ok},
		{"unlock of another Unit", unitPlant{overrides: unlocks("ada", time.Hour, "other")}, forbidden, forbidden},
		{"bypass with the user's name", unitPlant{overrides: bypass}, forbidden, forbidden},
		{"verb on all Units", unitPlant{reviewer: all}, forbidden, ok},
		{"verb on this Unit", unitPlant{reviewer: reviewer{may: []string{"mixer"}}}, forbidden, ok},
		{"verb on another Unit", unitPlant{reviewer: reviewer{may: []string{"other"}}}, forbidden, forbidden},
		{"failed review", unitPlant{reviewer: reviewer{err: errors.New("host is away")}}, forbidden, http.StatusServiceUnavailable},
	}
	for _, w := range writes() {
		for _, state := range append(isa88.States(), "", "Nonsense") {
			t.Run(fmt.Sprintf("%s/in %q", w.name, state), func(t *testing.T) {
				w, objects := w.in(physical.UnitState(state))
				atRest := state == isa88.Stopped || state == isa88.Aborted || state == isa88.Complete
				locked := (w.needs != "" && isa88.Active(state)) || (atRest && w.rewrites())
				guarded := locked || (atRest && w.drives())
				for i, tc := range users {
					want := int32(ok)
					if locked {
						want = tc.locked
					} else if guarded {
						want = tc.atRest
					}
					p := tc.unitPlant
					p.objects = objects
					p.live = site(false)
					// The deletion of a collection has no name.
					err := p.write(t, w.stored, w.updated, "ada", w.updated != nil || i%2 == 0)
					require.Equal(t, want, admissiontest.Code(err), "%s: %v", tc.name, err)
					warned := len(p.warnings) > 0
					if guarded {
						assert.Equal(t, err == nil, warned, tc.name)
					}
					assert.False(t, warned && (w.needs == "" || state == isa88.Idle), tc.name)
					assert.Equal(t, locked && err != nil, apierrors.HasStatusCause(err, plantconfig.CauseUnitLocked), tc.name)
					if want == forbidden {
						assert.ErrorContains(t, err, `Unit "mixer" is `+string(state))
					}
					if want == forbidden && !atRest {
						assert.ErrorContains(t, err, w.needs)
					}
					for _, a := range p.asked {
						asked := []string{a.GetUser().GetName(), a.GetVerb(), a.GetResource(), a.GetSubresource(), a.GetName()}
						assert.Equal(t, []string{"ada", "override", "units", "command", "mixer"}, asked)
						assert.Equal(t, namespace, a.GetNamespace())
						assert.True(t, guarded && !locked, "%s: the authorizer was asked", tc.name)
					}
				}
				require.NoError(t, (&unitPlant{objects: objects}).write(t, w.stored, w.updated, admissiontest.Loopback, true),
					"write by the server")
			})
		}
	}
}

// Req: A-13
func TestRefusalNamesBothWays(t *testing.T) {
	running := storedUnit(physical.UnitRunning)
	for _, as := range []string{"system:serviceaccount:flux-system:kustomize-controller", "Pat O'Brien"} {
		err := (&unitPlant{live: site(false)}).write(t, running, nil, as, true)
		require.Error(t, err)
		golden.Record(t, err.Error())
	}
}

// Req: A-13
func TestGarbageCollectorDeletesOnlyUnitsWithoutUnlock(t *testing.T) {
	for _, w := range writes() {
		w, objects := w.in(physical.UnitRunning)
		for _, as := range []string{"system:serviceaccount:kube-system:generic-garbage-collector", "system:kube-controller-manager"} {
			p := &unitPlant{objects: objects, reviewer: reviewer{may: []string{""}}, live: site(false)}
			assert.Equal(t, w.needs == "" || w.name == "Unit: deletion", p.write(t, w.stored, w.updated, as, true) == nil, w.name)
		}
	}
}

// Req: P-16a. If the plugin cannot read a Unit, it must not assume that the Unit is at rest.
func TestFailedLookupAsksToTryAgain(t *testing.T) {
	for _, w := range writes() {
		_, unit := w.stored.(*physical.Unit)
		w, objects := w.in(physical.UnitIdle)
		p := &unitPlant{objects: objects, failing: "units", reviewer: reviewer{may: []string{""}}, informed: site(false), live: site(false)}
		want := int32(http.StatusOK)
		if w.needs != "" && !unit {
			want = http.StatusServiceUnavailable
		}
		err := p.write(t, w.stored, w.updated, "ada", true)
		assert.Equal(t, want, admissiontest.Code(err), w.name)
		assert.False(t, err != nil && (!strings.Contains(err.Error(), "the store is away") || !strings.Contains(err.Error(), "try again")),
			"%s: %v", w.name, err)
	}
}

// Req: P-16a. In a terminating namespace, deletions need no unlock. Other edits do.
func TestTerminatingNamespaceAllowsDeletions(t *testing.T) {
	for _, w := range writes() {
		if w.needs == "" {
			continue
		}
		w, objects := w.in(physical.UnitRunning)
		deletes := strings.HasPrefix(w.needs, "delete")
		for _, tc := range []struct {
			name  string
			plant unitPlant
			going bool
			want  int32
		}{
			{"terminating", unitPlant{informed: site(true), live: site(true)}, true, http.StatusForbidden},
			{"terminating, objects unreadable", unitPlant{informed: site(true), live: site(true), failing: "*"}, true,
				http.StatusServiceUnavailable},
			{"terminating, outdated informer", unitPlant{informed: site(false), live: site(true)}, true, http.StatusForbidden},
			{"deleted", unitPlant{informed: site(false)}, true, http.StatusForbidden},
			{"terminating, informer not synced", unitPlant{unsynced: true, informed: site(true), live: site(true)}, true,
				http.StatusForbidden},
			{"active", unitPlant{informed: site(false), live: site(false)}, false, http.StatusForbidden},
			{"active, informer not synced", unitPlant{unsynced: true, informed: site(true), live: site(false)}, false,
				http.StatusForbidden},
			{"unreadable", unitPlant{informed: site(false), liveErr: errors.New("host is away")}, false, http.StatusForbidden},
		} {
			for _, named := range []bool{true, false} {
				want := tc.want
				_, unit := w.stored.(*physical.Unit)
				switch {
				case deletes && tc.going:
					want = http.StatusOK
				case deletes && tc.plant.liveErr != nil:
					want = http.StatusServiceUnavailable
				case unit:
					want = http.StatusForbidden // nothing has to be read
				}
				p := tc.plant
				p.objects = objects
				err := p.write(t, w.stored, w.updated, "system:serviceaccount:kube-system:namespace-controller", named)
				assert.Equal(t, want, admissiontest.Code(err), "%s, %s: %v", w.name, tc.name, err)
			}
		}
	}
}

// Req: P-16a, A-13. The error names the Units that are still locked.
func TestSharedModuleNeedsUnlocksOfAllUnits(t *testing.T) {
	stored := storedIOModule()
	dying := servedUnit("dying", physical.UnitRunning)
	dying.DeletionTimestamp = &metav1.Time{}
	dying.Finalizers = []string{"a/b"}
	elsewhere := controlModule("elsewhere", "far", "press")
	elsewhere.Namespace = "site-b"
	far := servedUnit("far", physical.UnitRunning)
	far.Namespace = "site-b"
	objects := []runtime.Object{
		servedUnit("c", physical.UnitRunning), servedUnit("a", physical.UnitHeld), servedUnit("b", physical.UnitCompleting),
		servedUnit("d", physical.UnitStarting),
		servedUnit("idle", physical.UnitIdle), servedUnit("unrelated", physical.UnitRunning), dying, elsewhere, far,
		controlModule("m1", "c", "x", "press"), controlModule("m2", "a", "press"), controlModule("m3", "b", "press"),
		controlModule("m4", "d", "press"), controlModule("m5", "idle", "press"),
		controlModule("m6", "unrelated", "x"), controlModule("m7", "nobody", "press"), controlModule("m8", "dying", "press"),
	}
	// For many Units, the plugin lists them.
	many := slices.Clone(objects)
	for i := range fewUnits {
		many = append(many, controlModule(fmt.Sprint("more", i), fmt.Sprint("absent", i), "press"))
	}
	for _, tc := range []struct{ unlocked, locked []string }{
		{[]string{"a", "b", "c", "d"}, nil},
		{[]string{"a", "b", "d", "far"}, []string{"c"}},
		{nil, []string{"a", "b", "c", "d"}},
	} {
		for _, objects := range [][]runtime.Object{objects, many} {
			p := &unitPlant{objects: objects, overrides: unlocks("ada", time.Hour, tc.unlocked...), live: site(false)}
			var locked []string
			if refusal := new(apierrors.StatusError); errors.As(p.write(t, stored, nil, "ada", true), &refusal) {
				assert.ErrorContains(t, refusal, "kubectl fieldplane unlock "+tc.locked[0])
				for _, cause := range refusal.Status().Details.Causes {
					locked = append(locked, cause.Message)
				}
			}
			assert.Equal(t, tc.locked, locked)
		}
	}
}

// Req: P-16a. At rest, the verb is required on each Unit that is not unlocked.
func TestSharedModuleAtRestNeedsVerbOrUnlock(t *testing.T) {
	stored := storedIOModule()
	slower := changed(stored, func(m *physical.IOModule) { m.Spec.Probe.Period.Duration *= 2 })
	objects := []runtime.Object{stored}
	for i, name := range []string{"a", "b", "c"} {
		c := controlModule(name, name, "press")
		c.Spec.Tags[0].Address = fmt.Sprint("holding:", i)
		c.Spec.Tags[0].SafeValue = new("0")
		objects = append(objects, c, servedUnit(name, physical.UnitStopped))
	}
	for _, tc := range []struct {
		may, unlocked []string
		want          int32
	}{
		{[]string{""}, nil, http.StatusOK},
		{[]string{"a", "b", "c"}, nil, http.StatusOK},
		{[]string{"a", "b"}, []string{"c"}, http.StatusOK},
		{[]string{"a"}, []string{"c"}, http.StatusForbidden},
	} {
		p := &unitPlant{objects: objects, reviewer: reviewer{may: tc.may}, overrides: unlocks("ada", time.Hour, tc.unlocked...)}
		assert.Equal(t, tc.want, admissiontest.Code(p.write(t, stored, slower, "ada", true)), "%+v", tc)
	}
}

// Req: P-16a. Garbage collection deletes the ControlModules of a deleted Unit without an unlock.
func TestControlModulesOfDeletedUnitCanBeDeleted(t *testing.T) {
	dying := servedUnit("mixer", physical.UnitRunning)
	dying.DeletionTimestamp = &metav1.Time{}
	dying.Finalizers = []string{"foregroundDeletion"}
	for name, objects := range map[string][]runtime.Object{"being deleted": {dying}, "gone": nil} {
		p := &unitPlant{objects: objects, informed: site(false), live: site(false)}
		assert.NoError(t, p.write(t, storedControlModule(), nil, "system:serviceaccount:kube-system:generic-garbage-collector", true), name)
	}
}

// Req: P-16c, S-09
func TestOnlyStartingCommandsNeedVerbStart(t *testing.T) {
	send := func(p *unitPlant, body string, spec physical.UnitCommandSpec) error {
		command := &physical.UnitCommand{ObjectMeta: metav1.ObjectMeta{Name: body}, Spec: spec}
		return p.plugin(t).Validate(t.Context(), admission.NewAttributesRecord(command, nil, schema.GroupVersionKind{}, namespace, "mixer",
			physical.SchemeGroupVersion.WithResource("units"), "command", admission.Create, nil, false,
			&user.DefaultInfo{Name: "ada"}), nil)
	}
	for _, name := range []physical.UnitCommandName{"HOLD", "STOP", "ABORT"} {
		p := &unitPlant{reviewer: reviewer{err: errors.New("host is away")}}
		assert.NoError(t, send(p, "", physical.UnitCommandSpec{Command: name}), name)
		assert.Empty(t, p.asked, name)
	}
	mixer := []string{"mixer"}
	for _, tc := range []struct {
		name     string
		override bool
		reviewer
		want  int32
		lacks string
	}{
		{"start", false, reviewer{may: mixer, denied: "override"}, http.StatusOK, ""},
		{"only override", false, reviewer{may: mixer, denied: "start"}, http.StatusForbidden, "start"},
		{"another Unit", false, reviewer{may: []string{"other"}}, http.StatusForbidden, "start"},
		{"failed review", false, reviewer{err: errors.New("host is away")}, http.StatusServiceUnavailable, "start"},
		{"override with both verbs", true, reviewer{may: mixer}, http.StatusOK, ""},
		{"override without start", true, reviewer{may: mixer, denied: "start"}, http.StatusForbidden, "start"},
		{"override without its verb", true, reviewer{may: mixer, denied: "override"}, http.StatusForbidden, "override"},
	} {
		for _, name := range []physical.UnitCommandName{"START", "RESTART", "RESET", "CLEAR", "UNKNOWN"} {
			for _, body := range []string{"", "mixer", "other"} {
				p := &unitPlant{reviewer: tc.reviewer}
				err := send(p, body, physical.UnitCommandSpec{Command: name, Override: tc.override, Reason: "r"})
				assert.Equal(t, tc.want, admissiontest.Code(err), "%s, %s, body %q", tc.name, name, body)
				if tc.lacks != "" {
					assert.ErrorContains(t, err, fmt.Sprintf("the verb %q", tc.lacks), tc.name)
				}
				for _, a := range p.asked {
					assert.Equal(t, "units/command mixer", a.GetResource()+"/"+a.GetSubresource()+" "+a.GetName())
				}
			}
		}
	}
}

// Req: E-11
func TestManualRunNeedsVerbsStartAndManual(t *testing.T) {
	for denied, want := range map[string]int32{"override": http.StatusOK, "start": http.StatusForbidden, "manual": http.StatusForbidden} {
		p := &unitPlant{reviewer: reviewer{may: []string{"mixer"}, denied: denied}}
		command := &physical.UnitCommand{Spec: physical.UnitCommandSpec{Command: physical.CommandStart, Manual: true}}
		attributes := admission.NewAttributesRecord(command, nil, schema.GroupVersionKind{}, namespace, "mixer",
			physical.SchemeGroupVersion.WithResource("units"), "command", admission.Create, nil, false, &user.DefaultInfo{Name: "ada"})
		assert.Equal(t, want, admissiontest.Code(p.plugin(t).Validate(t.Context(), attributes, nil)), denied)

		command.Spec.Manual = false
		assert.Equal(t, denied == "start", p.plugin(t).Validate(t.Context(), attributes, nil) != nil, denied)
	}
}

// Req: P-16a, A-05. Other requests need no verb, and the API never sends the unexpected objects.
func TestUnitGuardRefusesOnlyUnexpectedObjects(t *testing.T) {
	attributes := func(resource, subresource string, operation admission.Operation, obj, old runtime.Object) admission.Attributes {
		return admission.NewAttributesRecord(obj, old, schema.GroupVersionKind{}, namespace, "mixer",
			schema.GroupVersionResource{Group: physical.GroupName, Version: "v1alpha1", Resource: resource}, subresource, operation, nil,
			false, &user.DefaultInfo{Name: "ada"})
	}
	running := storedUnit(physical.UnitRunning)
	narrowed := changed(running, func(u *physical.Unit) { u.Spec.UnknownHoldAfter = nil })
	guard := (&unitPlant{informed: site(false), live: site(false)}).plugin(t)
	for name, a := range map[string]admission.Attributes{
		"new Unit":          attributes("units", "", admission.Create, narrowed, nil),
		"new ControlModule": attributes("controlmodules", "", admission.Create, storedControlModule(), nil),
		"new IOModule":      attributes("iomodules", "", admission.Create, storedIOModule(), nil),
		"status of a Unit":  attributes("units", "status", admission.Update, narrowed, running),
		"tag write":         attributes("units", "tags", admission.Update, &physical.UnitTags{}, &physical.UnitTags{}),
		"Controller":        attributes("controllers", "", admission.Delete, nil, &physical.Controller{}),
		"unit of another group": admission.NewAttributesRecord(narrowed, running, schema.GroupVersionKind{}, namespace, "mixer",
			schema.GroupVersionResource{Group: "example.dev", Resource: "units"}, "", admission.Update, nil, false, nil),
	} {
		assert.NoError(t, guard.Validate(context.Background(), a, nil), name)
	}
	for name, a := range map[string]admission.Attributes{
		"deletion of another type":        attributes("units", "", admission.Delete, nil, &metav1.Status{}),
		"update without an old object":    attributes("controlmodules", "", admission.Update, storedControlModule(), nil),
		"update to another type":          attributes("iomodules", "", admission.Update, &metav1.Status{}, storedIOModule()),
		"command of another type":         attributes("units", "command", admission.Create, &metav1.Status{}, nil),
		"update of a Unit to an IOModule": attributes("units", "", admission.Update, storedIOModule(), running),
	} {
		err := guard.Validate(context.Background(), a, nil)
		assert.True(t, apierrors.IsInternalError(err), "%s: have %v", name, err)
	}
}

// Two tags cannot write the same output while a Unit of either tag is active, not even with an unlock.
//
// Req: S-08
func TestSecondWriterOfOutputIsRefused(t *testing.T) {
	press := &physical.IOModule{
		ObjectMeta: objectMeta("press"),
		Spec: physical.IOModuleSpec{
			Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: "tcp://192.0.2.1"},
		},
	}
	spare := press.DeepCopy()
	spare.Name = "spare"
	spare.Spec.Modbus.Endpoint = "tcp://192.0.2.9"
	writer := func(name, unit, module string) *physical.ControlModule {
		c := controlModule(name, unit, module)
		c.Spec.Tags[0].Access = physical.AccessReadWrite
		return c
	}
	extra := func(change func(*physical.Tag)) *physical.ControlModule {
		c := &physical.ControlModule{
			ObjectMeta: objectMeta("extra"),
			Spec: physical.ControlModuleSpec{UnitRef: physical.UnitReference{Name: "other"}, Tags: []physical.Tag{
				{
					Name:        "speed",
					IOModuleRef: physical.IOModuleReference{Name: "press"},
					Address:     "holding:0",
					DataType:    "uint16",
					Access:      physical.AccessReadWrite,
				},
			}},
		}
		change(&c.Spec.Tags[0])
		return c
	}
	moved := storedIOModule()
	moved.Name = "spare"
	moved.Spec.Modbus.Endpoint = "tcp://192.0.2.9"
	for _, tc := range []struct {
		name            string
		stored, updated runtime.Object
		refused         bool
	}{
		{"new ControlModule", nil, extra(func(*physical.Tag) {}), true},
		{"tag that only reads", nil, extra(func(tag *physical.Tag) { tag.Access = physical.AccessRead }), false},
		{"tag with another address", nil, extra(func(tag *physical.Tag) { tag.Address = "holding:1" }), false},
		{"tag that starts to write", extra(func(tag *physical.Tag) { tag.Access = physical.AccessRead }), extra(func(*physical.Tag) {}),
			true},
		{"conflict that was stored before", extra(func(*physical.Tag) {}),
			extra(func(tag *physical.Tag) { tag.EngineeringUnit = "1/min" }), false},
		{"IOModule with the endpoint of another", moved,
			changed(moved, func(m *physical.IOModule) { m.Spec.Modbus.Endpoint = "tcp://192.0.2.1:502" }), true},
	} {
		for _, running := range []string{"mixer", "other", "neither"} {
			states := map[string]physical.UnitState{"mixer": physical.UnitIdle, "other": physical.UnitIdle}
			states[running] = physical.UnitRunning
			p := &unitPlant{overrides: unlocks("ada", time.Hour, "mixer", "other"), live: site(false), objects: []runtime.Object{
				servedUnit("mixer", states["mixer"]), servedUnit("other", states["other"]), press, spare,
				writer("drive", "mixer", "press"),
				writer("reserve", "other", "spare"),
			}}
			want := int32(http.StatusOK)
			if tc.refused && running != "neither" {
				want = http.StatusForbidden
			}
			err := p.write(t, tc.stored, tc.updated, "ada", true)
			assert.Equal(t, want, admissiontest.Code(err), "%s while %s runs", tc.name, running)
			if err != nil {
				assert.ErrorContains(t, err, "tag drive/t0", tc.name)
				assert.ErrorContains(t, err, `Unit "`+running+`" is Running`, tc.name)
			}
		}
	}
}

// A profile that arrives after its IOModules changes what HOLD writes, and may add a second writer.
//
// Req: F-05, S-08
func TestLateProfileIsGuarded(t *testing.T) {
	press := &physical.IOModule{ObjectMeta: objectMeta("press"), Spec: physical.IOModuleSpec{
		Protocol:   physical.ProtocolModbus,
		ProfileRef: &physical.DeviceProfileReference{Name: "drive"},
		Modbus:     &physical.ModbusConnection{Endpoint: "tcp://192.0.2.1"},
	}}
	writer := func(name, unit, channel string) *physical.ControlModule {
		c := controlModule(name, unit, "press")
		c.Spec.Tags[0].Address = ""
		c.Spec.Tags[0].Channel = channel
		c.Spec.Tags[0].Access = physical.AccessReadWrite
		c.Spec.Tags[0].SafeValue = new("0")
		return c
	}
	profile := &physical.DeviceProfile{
		ObjectMeta: objectMeta("drive"), Spec: physical.DeviceProfileSpec{Protocol: physical.ProtocolModbus, Channels: []physical.Channel{
			{Name: "speed", Address: "holding:1", DataType: physical.DataTypeUint16},
			{Name: "torque", Address: "holding:2", DataType: physical.DataTypeUint16},
		}},
	}
	for _, tc := range []struct {
		state    physical.UnitState
		second   string
		unlocked []string
		refusal  string
	}{
		{physical.UnitIdle, "torque", nil, ""},
		{physical.UnitRunning, "torque", nil, `create DeviceProfile "drive" while Unit "mixer" is Running`},
		{physical.UnitRunning, "torque", []string{"mixer"}, ""},
		{physical.UnitRunning, "speed", []string{"mixer"}, "writes the same output"},
	} {
		p := &unitPlant{overrides: unlocks("ada", time.Hour, tc.unlocked...), live: site(false), objects: []runtime.Object{
			servedUnit("mixer", tc.state), servedUnit("other", physical.UnitIdle), press, writer("drive", "mixer", "speed"),
			writer("reserve", "other", tc.second),
		}}
		err := p.write(t, nil, profile, "ada", true)
		if tc.refusal == "" {
			assert.NoError(t, err, "%s, %s, %v", tc.state, tc.second, tc.unlocked)
		}
		assert.False(t, tc.refusal != "" && (err == nil || !strings.Contains(err.Error(), tc.refusal)),
			"%s, %s, %v: %v, %q", tc.state, tc.second, tc.unlocked, err, tc.refusal)
	}
}

// Objects that no Unit uses can be deleted without reading Units.
//
// Req: P-16a
func TestUnusedObjectsAreDeletedWithoutReading(t *testing.T) {
	p := &unitPlant{failing: "*", informed: site(false), live: site(false),
		objects: []runtime.Object{controlModule("drive", "mixer", "tank")}}
	assert.NoError(t, p.write(t, storedIOModule(), nil, "ada", true))
}

// Req: S-16
func TestWarningNamesTheOutputThatLeaves(t *testing.T) {
	for _, state := range []physical.UnitState{physical.UnitRunning, physical.UnitStopped} {
		_, objects := write{}.in(state)
		p := &unitPlant{objects: objects, overrides: unlocks("ada", time.Hour, "mixer"), live: site(false)}
		err := p.write(t, storedControlModule(), nil, "ada", true)
		require.NoError(t, err)
		require.Len(t, p.warnings, 1)
		golden.Record(t, p.warnings[0])
	}
}
