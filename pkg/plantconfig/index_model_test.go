package plantconfig

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// site has the objects of one namespace. It serves queries by a search of all objects, without code of the index.
type site struct {
	namespace string
	// objects are by name: c0 is a ControlModule, m0 an IOModule, p0 a DeviceProfile.
	objects map[string]metav1.Object
}

// namesPerKind is small, so that objects often refer to the same ones.
const namesPerKind = 4

func (s site) key(name string) types.NamespacedName {
	return types.NamespacedName{Namespace: s.namespace, Name: name}
}

func (s site) keys(prefix string) []types.NamespacedName {
	var keys []types.NamespacedName
	for i := range namesPerKind {
		keys = append(keys, s.key(fmt.Sprint(prefix, i)))
	}
	return keys
}

func allOf[T metav1.Object](s site) []T {
	var all []T
	for _, name := range slices.Sorted(maps.Keys(s.objects)) {
		if object, ok := s.objects[name].(T); ok {
			all = append(all, object)
		}
	}
	return all
}

func unitExists(name string) bool { return name != "u0" }

func (s site) modulesOf(unit string) []string {
	names := map[string]bool{}
	for _, c := range allOf[*v1alpha1.ControlModule](s) {
		if c.Spec.UnitRef.Name != unit {
			continue
		}
		for _, tag := range c.Spec.Tags {
			names[tag.IOModuleRef.Name] = true
		}
		for _, source := range c.Spec.TagsFrom {
			names[source.IOModuleRef.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

func (s site) unitsOf(module string) []types.NamespacedName {
	var units []types.NamespacedName
	for _, unit := range s.keys("u") {
		if slices.Contains(s.modulesOf(unit.Name), module) {
			units = append(units, unit)
		}
	}
	return units
}

// module returns an IOModule and its profile. Both may be nil.
func (s site) module(name string) (*v1alpha1.IOModule, *v1alpha1.DeviceProfile) {
	m, _ := s.objects[name].(*v1alpha1.IOModule)
	if m == nil || m.Spec.ProfileRef == nil {
		return m, nil
	}
	profile, _ := s.objects[m.Spec.ProfileRef.Name].(*v1alpha1.DeviceProfile)
	return m, profile
}

func (s site) tagCount(unit string) int {
	count := 0
	for _, c := range allOf[*v1alpha1.ControlModule](s) {
		if c.Spec.UnitRef.Name != unit {
			continue
		}
		count += len(c.Spec.Tags)
		for _, source := range c.Spec.TagsFrom {
			if _, profile := s.module(source.IOModuleRef.Name); profile != nil {
				count += len(profile.Spec.Channels)
			}
		}
	}
	return count
}

func (s site) shares(module string, oneMore bool) bool {
	own, _ := s.module(module)
	if own == nil {
		return false
	}
	var limits []int32
	unitIDs := map[int32]bool{}
	clients := map[string]bool{}
	if oneMore {
		clients["standby"] = true
	}
	for _, m := range allOf[*v1alpha1.IOModule](s) {
		if m.Spec.Modbus.Endpoint != own.Spec.Modbus.Endpoint {
			continue
		}
		if limit := m.Spec.Modbus.MaxConnections; limit != nil {
			limits = append(limits, *limit)
		} else if _, profile := s.module(m.Name); profile != nil {
			limits = append(limits, *profile.Spec.Modbus.MaxConnections)
		}
		unitIDs[*m.Spec.Modbus.UnitID] = true
		clients[fmt.Sprint("probe of ", m.Spec.ControllerRef)] = true
		for _, unit := range s.unitsOf(m.Name) {
			if unitExists(unit.Name) {
				clients[unit.Name] = true
			}
		}
	}
	if len(limits) == 0 {
		return len(unitIDs) > 1 && len(clients) > 1
	}
	return len(clients) > int(slices.Min(limits))
}

// register returns a text for the register that a tag writes, or "".
func (s site) register(tag v1alpha1.Tag) string {
	m, profile := s.module(tag.IOModuleRef.Name)
	if m == nil || tag.Access == v1alpha1.AccessRead {
		return ""
	}
	address := tag.Address
	if tag.Channel != "" {
		if profile == nil {
			return ""
		}
		address = profile.Spec.Channels[0].Address
	}
	return fmt.Sprintf("%s %d %s", m.Spec.Modbus.Endpoint, *m.Spec.Modbus.UnitID, address)
}

// conflicts returns the sorted pairs of tags that write one register, if one of them is in the named ControlModules.
func (s site) conflicts(controlModules ...string) []string {
	var pairs []string
	all := allOf[*v1alpha1.ControlModule](s)
	for _, a := range all {
		for _, b := range all {
			if !slices.Contains(controlModules, a.Name) && !slices.Contains(controlModules, b.Name) {
				continue
			}
			for _, first := range a.Spec.Tags {
				for _, second := range b.Spec.Tags {
					inOrder := a.Name+first.Name < b.Name+second.Name
					if register := s.register(first); inOrder && register != "" && register == s.register(second) {
						pairs = append(pairs, a.Name+first.Name+" "+b.Name+second.Name)
					}
				}
			}
		}
	}
	slices.Sort(pairs)
	return pairs
}

func pairsOf(conflicts []Conflict) []string {
	var pairs []string
	for _, c := range conflicts {
		pairs = append(pairs, c.Older.ControlModule+c.Older.Name+" "+c.Newer.ControlModule+c.Newer.Name)
	}
	slices.Sort(pairs)
	return pairs
}

// with returns a site in which an object is replaced. A nil object is deleted.
func (s site) with(name string, object metav1.Object) site {
	s.objects = maps.Clone(s.objects)
	delete(s.objects, name)
	if object != nil {
		s.objects[name] = object
	}
	return s
}

func randomObject(random *rand.Rand, namespace string, version int) metav1.Object {
	name := func(prefix string) string { return fmt.Sprint(prefix, random.IntN(namesPerKind)) }
	address := func() string { return fmt.Sprint("holding:", random.IntN(2)) }
	meta := func(prefix string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: namespace, Name: name(prefix), Generation: int64(version), ResourceVersion: fmt.Sprint(version)}
	}
	switch random.IntN(5) {
	case 0:
		p := &v1alpha1.DeviceProfile{ObjectMeta: meta("p")}
		p.Spec.Protocol = v1alpha1.ProtocolModbus
		p.Spec.Modbus = &v1alpha1.ModbusSettings{}
		p.Spec.Modbus.MaxConnections = new(1 + random.Int32N(4))
		for i := range 1 + random.IntN(3) {
			p.Spec.Channels = append(p.Spec.Channels, v1alpha1.Channel{
				Name: fmt.Sprint("channel", i), Address: address(), DataType: v1alpha1.DataTypeUint16, Access: v1alpha1.AccessReadWrite,
			})
		}
		return p
	case 1, 2:
		m := &v1alpha1.IOModule{ObjectMeta: meta("m"), Spec: modbusAt(fmt.Sprint("tcp://plc-", random.IntN(3)))}
		m.Spec.Modbus.UnitID = new(1 + random.Int32N(2))
		if random.IntN(4) == 0 {
			m.Spec.Modbus.MaxConnections = new(1 + random.Int32N(4))
		}
		if random.IntN(2) == 0 {
			m.Spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: name("p")}
		}
		if random.IntN(4) == 0 {
			m.Spec.ControllerRef = &v1alpha1.ControllerReference{Name: name("edge")}
		}
		return m
	default:
		c := &v1alpha1.ControlModule{ObjectMeta: meta("c")}
		c.Spec.UnitRef.Name = name("u")
		for i := range random.IntN(3) {
			tag := v1alpha1.Tag{Name: fmt.Sprint("t", i), Access: v1alpha1.AccessReadWrite}
			tag.IOModuleRef.Name = name("m")
			if random.IntN(3) == 0 {
				tag.Channel = "channel0"
			} else {
				tag.Address = address()
				tag.DataType = v1alpha1.DataTypeUint16
			}
			if random.IntN(4) == 0 {
				tag.Access = v1alpha1.AccessRead
			}
			c.Spec.Tags = append(c.Spec.Tags, tag)
		}
		if random.IntN(3) == 0 {
			c.Spec.TagsFrom = []v1alpha1.TagSource{{IOModuleRef: v1alpha1.IOModuleReference{Name: name("m")}, Channels: []string{"*"}}}
		}
		return c
	}
}

func (s site) requireResults(t *testing.T, x *Index) {
	for _, unit := range s.keys("u") {
		require.Equal(t, s.modulesOf(unit.Name), x.ModulesOf(unit), unit)
		require.Equal(t, s.tagCount(unit.Name), x.TagCount(unit), unit)
		var members []*v1alpha1.ControlModule
		for _, c := range allOf[*v1alpha1.ControlModule](s) {
			if c.Spec.UnitRef.Name == unit.Name {
				members = append(members, c)
			}
		}
		require.Equal(t, members, x.ControlModulesOf(unit), unit)
	}
	for _, module := range s.keys("m") {
		require.Equal(t, s.unitsOf(module.Name), x.UnitsOf(module), module)
		for _, oneMore := range []bool{false, true} {
			require.Equal(t, s.shares(module.Name, oneMore), x.SharesConnection(module, unitExists, oneMore), module)
		}
	}
	for _, c := range allOf[*v1alpha1.ControlModule](s) {
		require.Equal(t, s.conflicts(c.Name), pairsOf(x.Conflicts(c)), c.Name)
	}
}

// requireReported checks that a change names each Unit and ControlModule that gets another response.
func requireReported(t *testing.T, before, after site, change *Change) {
	for _, unit := range after.keys("u") {
		modules := after.modulesOf(unit.Name)
		usesObject := slices.Contains(modules, change.Object.GetName())
		if usesObject || !slices.Equal(before.modulesOf(unit.Name), modules) || before.tagCount(unit.Name) != after.tagCount(unit.Name) {
			require.Contains(t, change.Units, unit)
		}
		if !slices.Equal(before.modulesOf(unit.Name), modules) {
			require.True(t, change.ModulesChanged)
		}
		for _, module := range modules {
			for _, oneMore := range []bool{false, true} {
				if before.shares(module, oneMore) != after.shares(module, oneMore) {
					require.Contains(t, slices.Concat(change.Units, change.Sharers), unit)
				}
			}
		}
	}
	for _, c := range allOf[*v1alpha1.ControlModule](after) {
		if !slices.Equal(before.conflicts(c.Name), after.conflicts(c.Name)) {
			require.Contains(t, change.ControlModules, keyOf(c))
		}
	}
}

// Req: P-14, P-15, P-16, S-08, F-04
func TestIndexMatchesSearchAfterGeneratedEvents(t *testing.T) {
	for seed := range testkit.Cases[uint64](2, 8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			x := NewIndex()
			sites := []site{{"north", map[string]metav1.Object{}}, {"south", map[string]metav1.Object{}}}
			for version := range 300 {
				s := &sites[random.IntN(len(sites))]
				object := randomObject(random, s.namespace, version)
				name := object.GetName()
				previous := s.objects[name]
				if previous != nil && random.IntN(4) == 0 {
					object = nil
				}
				after := s.with(name, object)
				var proposed []Conflict
				if object != nil {
					proposed = x.Conflicts(object)
					s.requireResults(t, x)
				}
				change := x.Update(previous, object)
				require.NoError(t, change.Err)
				requireReported(t, *s, after, change)
				*s = after
				if module, ok := object.(*v1alpha1.IOModule); ok {
					var users []string
					for _, user := range x.Users(keyOf(module)) {
						users = append(users, user.Name)
					}
					require.Equal(t, s.conflicts(users...), pairsOf(proposed))
					measured := module.DeepCopy()
					measured.ResourceVersion += "1"
					require.Nil(t, x.Update(module, measured))
					require.Same(t, measured, x.storedModule(keyOf(module)).object, "the previous version stays in memory")
				}
				for _, each := range sites {
					each.requireResults(t, x)
				}
			}
			for _, s := range sites {
				for _, object := range s.objects {
					x.Update(object, nil)
				}
			}
			assert.Equal(t, NewIndex(), x)
		})
	}
}

// Req: P-16, S-09
func TestLookupsDoNotWaitForOutputs(t *testing.T) {
	x := NewIndex()
	press := module("press", modbusAt("tcp://plc"))
	x.Update(nil, press)
	x.Update(nil, writer("mixer", 1, "press", "holding:1"))
	x.outputsMu.Lock()
	defer x.outputsMu.Unlock()
	found := make(chan []string, 1)
	go func() {
		unit := x.UnitsOf(keyOf(press))[0]
		found <- append(x.ModulesOf(unit), x.ControlModulesOf(unit)[0].Name)
	}()
	select {
	case names := <-found:
		assert.Equal(t, []string{"press", "mixer"}, names)
	case <-time.After(time.Minute):
		t.Fatal("a lookup waits")
	}
}
