package snapshot

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/access"
)

var noon = time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)

// oneOfEachKind returns objects by resource. The tag drive/speed of the Unit mixing uses a channel that only the profile declares.
func oneOfEachKind() map[string]metav1.Object {
	named := func(name string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: "site-a", Name: name, UID: "1"}
	}
	return map[string]metav1.Object{
		ResourceUnits: &physical.Unit{ObjectMeta: named("mixing")},
		ResourceControlModules: &physical.ControlModule{ObjectMeta: named("drive"), Spec: physical.ControlModuleSpec{
			UnitRef: physical.UnitReference{Name: "mixing"},
			Tags:    []physical.Tag{{Name: "speed", IOModuleRef: physical.IOModuleReference{Name: "plc"}, Channel: "speed"}},
		}},
		ResourceModules: &physical.IOModule{ObjectMeta: named("plc"), Spec: physical.IOModuleSpec{
			Protocol:   physical.ProtocolModbus,
			Modbus:     &physical.ModbusConnection{},
			ProfileRef: &physical.DeviceProfileReference{Name: "inverter"},
		}},
		ResourceProfiles: &physical.DeviceProfile{ObjectMeta: named("inverter"), Spec: physical.DeviceProfileSpec{
			Protocol: physical.ProtocolModbus,
			Channels: []physical.Channel{{Name: "speed", Address: "holding:1", DataType: physical.DataTypeUint16, EngineeringUnit: "rpm"}},
		}},
		ResourceControllers: &physical.Controller{ObjectMeta: named("cell")},
		ResourceScans:       &physical.DeviceScan{ObjectMeta: named("hall")},
		ResourceAlarms:      &physical.Alarm{ObjectMeta: named("hot")},
		ResourceMachines:    &talos.TalosMachine{ObjectMeta: named("edge")},
		ResourceClusters:    &talos.TalosCluster{ObjectMeta: named("plant")},
	}
}

func allKinds() []string { return slices.Sorted(maps.Keys(oneOfEachKind())) }

func fullSource() *Source {
	src := NewSource("site-a")
	for resource, object := range oneOfEachKind() {
		src.Replace(resource, map[string]metav1.Object{object.GetName(): object})
	}
	return src
}

// assertShows checks that a snapshot of fullSource has exactly these kinds.
func assertShows(t *testing.T, s *Site, kinds []string) {
	t.Helper()
	has := func(resource string) bool { return slices.Contains(kinds, resource) }
	for resource, count := range map[string]int{
		ResourceUnits: len(s.Units), ResourceModules: len(s.Modules), ResourceControlModules: len(s.Parts),
		ResourceControllers: len(s.Controllers), ResourceScans: len(s.Scans), ResourceAlarms: len(s.Alarms),
		ResourceMachines: len(s.Machines), ResourceClusters: len(s.TalosClusters),
	} {
		assert.Equal(t, has(resource), count > 0, "%s among %v", resource, kinds)
	}
	// A profile shows only through the tags that use it.
	showsProfile := s.Declarations("mixing")[physical.TagReference{Tag: "drive/speed"}].EngineeringUnit == "rpm"
	assert.Equal(t, has(ResourceProfiles) && has(ResourceModules) && has(ResourceControlModules), showsProfile, "profile among %v", kinds)
}

func without(kinds []string, resource string) []string {
	return slices.DeleteFunc(slices.Clone(kinds), func(kind string) bool { return kind == resource })
}

// All users share one source, and the first may read everything. So a cache that ignores permissions fails the test.
//
// Req: U-06
func TestSnapshotHasOnlyReadableKinds(t *testing.T) {
	src := fullSource()
	kinds := allKinds()
	for denied := range 1 << len(kinds) {
		var user access.User
		for i, resource := range kinds {
			if denied&(1<<i) == 0 {
				user.Readable = append(user.Readable, resource)
			} else {
				user.Unreadable = append(user.Unreadable, resource)
			}
		}
		s := src.Snapshot(user)
		assertShows(t, s, user.Readable)
		assert.Equal(t, user.Unreadable, s.Denied)
		assert.Equal(t, user.Reads(ResourceAlarms), s.AlarmsProblem == "", "%v", user.Readable)
	}
	t.Log("A kind whose permission is not known is not readable.")
	assertShows(t, src.Snapshot(access.User{}), nil)
}

// Req: U-01
func TestOnlyEqualUsersShareASnapshot(t *testing.T) {
	src := fullSource()
	operator := access.User{Readable: allKinds(), Permissions: access.Permissions{access.Command: {All: true}}}
	mayHold := func(s *Site) bool { return s.Permissions.AllowCommand("HOLD", "mixing") }
	ofOperator := src.Snapshot(operator)
	assert.Same(t, ofOperator, src.Snapshot(operator))
	assert.True(t, Derive(ofOperator, mayHold))
	assert.False(t, Derive(src.Snapshot(access.User{Readable: allKinds()}), mayHold))
	assert.False(t, Derive(ofOperator.WithPermissions(nil), mayHold))
}

// Req: U-04, U-06
func TestProblemDecidesWhatRemainsOfAKind(t *testing.T) {
	type outcome struct{ dropped, denied, unsynced, lost bool }
	for name, tc := range map[string]struct {
		problem error
		want    outcome
	}{
		"not read yet": {ErrNotReadYet, outcome{dropped: true, unsynced: true}},
		"forbidden":    {apierrors.NewForbidden(physical.Resource("any"), "", nil), outcome{dropped: true, denied: true}},
		"not served":   {apierrors.NewNotFound(physical.Resource("any"), ""), outcome{}},
		"unreachable":  {errors.New("connection refused"), outcome{lost: true}},
	} {
		for _, resource := range allKinds() {
			t.Run(name+"/"+resource, func(t *testing.T) {
				src := fullSource()
				user := access.User{Readable: allKinds()}
				before := src.Snapshot(user)
				assert.True(t, src.SetProblem(resource, tc.problem, noon))
				assert.False(t, src.SetProblem(resource, tc.problem, noon.Add(time.Minute)), "the same problem again")
				assert.False(t, src.IsCurrent(resource))

				s := src.Snapshot(user)
				remaining := allKinds()
				if tc.want.dropped {
					remaining = without(remaining, resource)
				}
				assertShows(t, s, remaining)
				assertShows(t, before, allKinds())
				assert.Equal(t, tc.want.denied, slices.Contains(s.Denied, resource))
				assert.Equal(t, tc.want.unsynced, !s.Synced)
				assert.Equal(t, tc.want.lost, s.LostAt.Equal(noon), "lost at %s", s.LostAt)
				assert.Empty(t, src.Snapshot(access.User{Readable: without(allKinds(), resource)}).LostReason, "for other users")

				assert.True(t, src.SetProblem(resource, nil, noon))
				assert.True(t, src.IsCurrent(resource))
				assert.Zero(t, src.Snapshot(user).LostAt)
			})
		}
	}
}

// Req: U-04
func TestChangesReachOnlyLaterSnapshots(t *testing.T) {
	user := access.User{Readable: allKinds()}
	for _, resource := range allKinds() {
		t.Run(resource, func(t *testing.T) {
			src := fullSource()
			object := oneOfEachKind()[resource]
			first := src.Snapshot(user)

			src.Delete(resource, object.GetName())
			assertShows(t, src.Snapshot(user), without(allKinds(), resource))
			assertShows(t, first, allKinds())

			src.Update(resource, object)
			assertShows(t, src.Snapshot(user), allKinds())

			src.Replace(resource, map[string]metav1.Object{})
			assertShows(t, src.Snapshot(user), without(allKinds(), resource))
		})
	}
}

func TestDependenciesLastUntilTheirSpecsChange(t *testing.T) {
	user := access.User{Readable: allKinds()}
	for name, tc := range map[string]struct {
		edit    func(metav1.Object)
		newSpec bool
	}{
		"status":        {func(o metav1.Object) { o.SetResourceVersion("2") }, false},
		"spec":          {func(o metav1.Object) { o.SetGeneration(2) }, true},
		"created again": {func(o metav1.Object) { o.SetUID("2") }, true},
	} {
		for resource, object := range oneOfEachKind() {
			src := fullSource()
			before := src.Snapshot(user)
			tc.edit(object)
			src.Update(resource, object)
			declaresTags := slices.Contains([]string{ResourceControlModules, ResourceModules, ResourceProfiles}, resource)
			assert.Equal(t, tc.newSpec && declaresTags, src.Snapshot(user).Dependencies != before.Dependencies, "%s of %s", name, resource)
		}
	}
}
