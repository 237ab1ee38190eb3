package lint

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func read(t testing.TB, path string) string {
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(content)
}

// parse returns the objects of our kinds, with their defaults.
func parse(t testing.TB, text string) []metav1.Object {
	scheme := runtime.NewScheme()
	require.NoError(t, v1alpha1.AddToScheme(scheme))
	require.NoError(t, talos.AddToScheme(scheme))
	var objects []metav1.Object
	for document := range strings.SplitSeq(text, "\n---\n") {
		var meta metav1.TypeMeta
		require.NoError(t, yaml.Unmarshal([]byte(document), &meta))
		object, err := scheme.New(v1alpha1.SchemeGroupVersion.WithKind(meta.Kind))
		if err != nil {
			object, err = scheme.New(talos.SchemeGroupVersion.WithKind(meta.Kind))
		}
		if err == nil {
			require.NoError(t, yaml.UnmarshalStrict([]byte(document), object))
			scheme.Default(object)
			object.(metav1.Object).SetNamespace("site")
			objects = append(objects, object.(metav1.Object))
		}
	}
	return objects
}

// server stores objects as the informers of a server do.
type server struct{ Plant }

func newServer() server {
	return server{Plant{Index: plantconfig.NewIndex(), Stores: map[reflect.Type]cache.Indexer{}}}
}

// apply writes the objects that have changed, and returns their findings.
func (s server) apply(t testing.TB, objects ...metav1.Object) []Finding {
	var findings []Finding
	for _, object := range objects {
		kind := reflect.TypeOf(object)
		if s.Stores[kind] == nil {
			byNamespace := cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc}
			s.Stores[kind] = cache.NewIndexer(cache.MetaNamespaceKeyFunc, byNamespace)
		}
		stored, _, _ := s.Stores[kind].Get(object)
		if before, _ := stored.(metav1.Object); !reflect.DeepEqual(before, object) {
			findings = append(findings, s.Edit(t.Context(), before, object)...)
			require.NoError(t, s.Stores[kind].Add(object))
			s.Index.Update(nil, object)
		}
	}
	return findings
}

// inKustomizeOrder sorts by kind, so that ControlModules come first.
func inKustomizeOrder(objects []metav1.Object) []metav1.Object {
	return slices.SortedStableFunc(slices.Values(objects), func(a, b metav1.Object) int {
		return strings.Compare(fmt.Sprintf("%T", a), fmt.Sprintf("%T", b))
	})
}

func texts(findings []Finding) []string {
	var all []string
	for _, f := range findings {
		all = append(all, f.String())
	}
	return all
}

// Req: A-14
func TestCorrectManifestsHaveNoFindings(t *testing.T) {
	manifests := map[string]string{"plant": read(t, "testdata/plant.yaml")}
	for _, folder := range []string{"examples", "profiles", "station"} {
		require.NoError(t, filepath.WalkDir("../../../artifacts", func(path string, _ fs.DirEntry, err error) error {
			if filepath.Base(filepath.Dir(path)) == folder && filepath.Ext(path) == ".yaml" {
				manifests[folder] += "\n---\n" + read(t, path)
			}
			return err
		}))
	}
	for name, text := range manifests {
		objects := parse(t, text)
		require.NotEmpty(t, objects, name)
		assert.Empty(t, texts(All(t.Context(), objects)), name)
		assert.Empty(t, texts(newServer().apply(t, objects...)), name)
		assert.Empty(t, texts(newServer().apply(t, inKustomizeOrder(objects)...)), name)
	}
}

// Req: A-14
func TestNumberedStationsHaveNoFindings(t *testing.T) {
	names := regexp.MustCompile(`\b(cabinet|meter|plc|supply|well|pump|station|edge|machine)\b`)
	s := newServer()
	for i := range 3 {
		text := names.ReplaceAllString(read(t, "testdata/plant.yaml"), fmt.Sprint("${1}-", i))
		text = strings.ReplaceAll(text, "192.0.2.1", fmt.Sprint("192.0.2.1", i))
		assert.Empty(t, texts(s.apply(t, inKustomizeOrder(parse(t, text))...)))
	}
}

// mistakes replace a text of testdata/plant.yaml.
var mistakes = map[string][2]string{
	"limit in another unit":       {"above: 4.8", "above: 480"},
	"long fault time":             {"{name: plc}\nspec:", "{name: plc}\nspec:\n  faultTime: 31s"},
	"limit at the end":            {"below: 2,", "below: 0,"},
	"limit that always trips":     {"above: 25", "above: -1"},
	"narrower channel":            {"{low: 0, high: 5}", "{low: 0, high: 4.6}"},
	"narrower profile":            {"{low: 0, high: 30}", "{low: 0, high: 20}"},
	"narrower tag":                {"{low: 0, high: 400}", "{low: 0, high: 4}"},
	"safeWhen always true":        {"below: 1}]", "below: 1000}]"},
	"parameter beyond the tag":    {"high: 4.2", "high: 42"},
	"parameter beyond Setpoint":   {"high: 80", "high: 180"},
	"parameter in another unit":   {"4.2}, engineeringUnit: m", "4.2}, engineeringUnit: cm"},
	"written in another unit":     {`80}, engineeringUnit: "%"`, "80}, engineeringUnit: rpm"},
	"limit tag in another unit":   {"above: 25", "aboveTag: pump/speed"},
	"unknown state":               {`in: ["7"]`, `in: ["70"]`},
	"no value passes and":         {"above: 10,", "above: 10, and: [{tag: pump/flow, below: 5}],"},
	"two states at once":          {`{tag: pump/runs, in: ["true"]}`, `{tag: pump/state, in: ["6"]}`},
	"interlock trips at rest":     {", armed: Running", ""},
	"interlock before the end":    {"above: 4.8", "above: 2.8"},
	"alarm limit":                 {"highHigh: 4.5", "highHigh: 45"},
	"state without a text":        {"range: {low: 0, high: 7}", `texts: {"0": Idle, "8": Fault}`},
	"command without a text":      {"role: Command}", `role: Command, texts: {"0": Stop, "2": Start}}`},
	"safe while running":          {"below: 1}]", "above: 1}]"},
	"stop ends unsafe":            {`value: "0"}}]`, `value: "0"}}, {until: {tag: pump/flow, above: 1, timeout: 5s}}]`},
	"interlock after start":       {"below: 2,", "above: 2,"},
	"start writes the safe value": {`pump/control, value: "1"`, `pump/valve, value: "false"`},
	"toggle":                      {`pump/control, value: "0"`, `pump/control, value: "1"`},
	"unsigned temperature":        {"dataType: int16, range", "dataType: uint16, range"},
	"safe value":                  {`safeValue: "false"`, `safeValue: "closed"`},
	"publish pattern":             {`"well/*"`, `"wel/*"`},
	"metrics pattern":             {`"pump/*"`, "flow"},
	"deadband pattern":            {"well/lev*", "well/height*"},
	"one channel pattern":         {"ener*", "enrg*"},
	"all channel patterns":        {`[power, "ener*"]`, "[current]"},
	"reference number in tag":     {"holding:2", "holding:40003"},
	"reference number in channel": {`"input:1"`, `"input:30001"`},
	"reference number in profile": {`"input:2", dataType: float32`, `"input:30003", dataType: float32`},
	"reference heartbeat":         {`heartbeat: {address: "input:0"`, `heartbeat: {address: "input:30001"`},
	"tag inside a tag":            {"input:12", "input:11"},
	"tag inside a channel":        {"input:4", "input:3"},
	"channel inside a tag":        {`"input:4", dataType: int16`, `"input:0", dataType: int32`},
	"channel inside a channel":    {`"input:2", dataType: float32`, `"input:1", dataType: float32`},
	"copied tag": {`"discrete:0"}`, `"discrete:0"}
  - {name: stopped, ioModuleRef: {name: plc}, address: "discrete:0"}`},
	"two writers":                 {"holding:2", "holding:0"},
	"copied device":               {"unitID: 2}", "unitID: 1}\n  controllerRef: {name: cabinet}"},
	"no heartbeat":                {`heartbeat: {address: "input:0", dataType: int16}`, ""},
	"profile of another protocol": {"protocol: modbus\n  modbus: {wordOrder: ABCD}", "protocol: opcua"},
	"unrelated device":            {"{name: supply}, channels", "{name: generator}, channels"},
}

// assertFound requires findings for a complete set, for its creation in both usual orders, and for the edit that makes the mistake.
func assertFound(t *testing.T, correct, wrong string) (all, edit []Finding) {
	objects := parse(t, wrong)
	all = All(t.Context(), objects)
	assert.NotEmpty(t, all)
	assert.NotEmpty(t, newServer().apply(t, objects...), "order of the file")
	assert.NotEmpty(t, newServer().apply(t, inKustomizeOrder(objects)...), "order of kustomize")
	s := newServer()
	s.apply(t, parse(t, correct)...)
	edit = s.apply(t, objects...)
	assert.NotEmpty(t, edit, "edit")
	assert.Empty(t, texts(s.apply(t, parse(t, correct)...)), "correction")
	return all, edit
}

// Req: A-14
func TestTypicalMistakesAreFound(t *testing.T) {
	correct := read(t, "testdata/plant.yaml")
	for _, name := range slices.Sorted(maps.Keys(mistakes)) {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, 1, strings.Count(correct, mistakes[name][0]))
			wrong := strings.Replace(correct, mistakes[name][0], mistakes[name][1], 1)
			all, _ := assertFound(t, correct, wrong)
			golden.Record(t, string(all[0].Severity)+": "+all[0].String())

			// Each object is the last one once.
			objects := parse(t, wrong)
			for i, last := range objects {
				findings := newServer().apply(t, append(slices.Delete(slices.Clone(objects), i, i+1), last)...)
				expected := func(f Finding) bool {
					return slices.ContainsFunc(all, func(other Finding) bool { return f.Err.Detail == other.Err.Detail })
				}
				assert.True(t, slices.ContainsFunc(findings, expected), "%s last: %v", last.GetName(), findings)
			}
		})
	}
}

// Req: A-14
func TestEachMistypedReferenceGetsItsName(t *testing.T) {
	correct := read(t, "testdata/plant.yaml")
	references := regexp.MustCompile(`Ref: \{name: (\w+)|channel: (\w+)|(?:tag: |allows: \[|keyValues: \[)(\w+)/(\w+)`)
	for _, match := range references.FindAllStringSubmatchIndex(correct, -1) {
		for bounds := range slices.Chunk(match[2:], 2) {
			// A tag of tagsFrom has no hint: there may be thousands.
			if bounds[0] < 0 || correct[bounds[0]:bounds[1]] == "power" {
				continue
			}
			name := correct[bounds[0]:bounds[1]]
			// The hint for a tag includes its ControlModule, so that users can copy it.
			value := regexp.MustCompile(`[\w/]+$`).FindString(correct[:bounds[1]])
			t.Run(name, func(t *testing.T) {
				all, edit := assertFound(t, correct, correct[:bounds[0]+1]+"x"+correct[bounds[0]+1:])
				suggests := `Did you mean "` + value + `"|similar names: ` + name
				assert.Regexp(t, suggests, texts(all))
				assert.Regexp(t, suggests, texts(edit))
				assert.Equal(t, Error, all[0].Severity)
			})
		}
	}
}

// Req: A-14
func TestControlModuleOfAnotherUnitIsNamed(t *testing.T) {
	correct := read(t, "testdata/plant.yaml")
	_, edit := assertFound(t, correct, strings.Replace(correct, "unitRef: {name: station}", "unitRef: {name: other}", 1))
	golden.Record(t, strings.Join(texts(edit), "\n"))
}

// Req: A-14
func TestEachScaledLimitIsFound(t *testing.T) {
	correct := read(t, "testdata/plant.yaml")
	for _, match := range regexp.MustCompile(`(above|below|highHigh): [\d.]+`).FindAllStringIndex(correct, -1) {
		t.Run(correct[match[0]:match[1]], func(t *testing.T) {
			assertFound(t, correct, correct[:match[1]]+"e+3"+correct[match[1]:])
		})
	}
}

// Req: A-14
func TestExplicitAddressingConfirmsHighOffsets(t *testing.T) {
	text := strings.NewReplacer("holding:2", "holding:40003", "unitID: 1", "unitID: 1, addressing: ZeroBased",
		`"input:2", dataType: float32`, `"input:30775", dataType: float32`,
		"{wordOrder: ABCD}", "{wordOrder: ABCD, addressing: ZeroBased}",
	).Replace(read(t, "testdata/plant.yaml"))
	assert.Empty(t, texts(All(t.Context(), parse(t, text))))
}

// Req: A-14
func TestEditRepeatsNoFindingOfOtherObjects(t *testing.T) {
	wrong := strings.Replace(read(t, "testdata/plant.yaml"), "above: 4.8", "above: 480", 1)
	s := newServer()
	require.Len(t, s.apply(t, parse(t, wrong)...), 1)
	assert.Empty(t, s.apply(t, parse(t, strings.NewReplacer("input:4", "input:5", "factor: 0.01", "factor: 0.02").Replace(wrong))...))
}

func TestMissingObjectHasTypeNotFound(t *testing.T) {
	objects := parse(t, read(t, "testdata/plant.yaml"))
	for i, removed := range objects[:len(objects)-1] {
		findings := All(t.Context(), slices.Delete(slices.Clone(objects), i, i+1))
		require.NotEmpty(t, findings, removed.GetName())
		assert.Equal(t, field.ErrorTypeNotFound, findings[0].Err.Type, findings[0])
	}
}

// Req: A-14
func TestDeliberateChoicesHaveNoFindings(t *testing.T) {
	const secondWatchdog = `, role: Command}
  - {name: alive, ioModuleRef: {name: plc}, address: "holding:8", dataType: uint16, access: ReadWrite, role: Watchdog}`
	const secondUnit = `
---
kind: Unit
metadata: {name: other}
---
kind: ControlModule
metadata: {name: other}
spec:
  unitRef: {name: other}
  tags: [{name: alive, ioModuleRef: {name: plc}, address: "holding:9", dataType: uint16, access: ReadWrite, role: Watchdog}]
`
	correct := read(t, "testdata/plant.yaml")
	for name, text := range map[string]string{
		"full scale":          strings.Replace(correct, "range: {low: -20,", "scaling: {factor: 0.001831}, range: {low: -60,", 1),
		"another probe":       strings.Replace(correct, "unitID: 2", "unitID: 1", 1),
		"one special value":   strings.Replace(correct, "range: {low: 0, high: 7}", `texts: {"0": Idle}`, 1),
		"watchdog for a Unit": strings.Replace(correct, ", role: Command}", secondWatchdog, 1) + secondUnit,
	} {
		require.NotEqual(t, correct, text, name)
		isNote := func(f Finding) bool { return f.Severity == Note }
		assert.Empty(t, texts(slices.DeleteFunc(All(t.Context(), parse(t, text)), isNote)), name)
	}
}

func TestEditSkipsOtherObjectsAfterItsDeadline(t *testing.T) {
	correct := read(t, "testdata/plant.yaml")
	s := newServer()
	s.apply(t, parse(t, correct)...)
	before := parse(t, correct)[2]
	after := parse(t, strings.Replace(correct, "{low: 0, high: 5}", "{low: 0, high: 4}", 1))[2]
	ctx, cancel := context.WithCancel(t.Context())
	assert.NotEmpty(t, s.Edit(ctx, before, after))
	cancel()
	assert.Empty(t, s.Edit(ctx, before, after))
}

// BenchmarkCreate checks a new IOModule beside 200 others at its gateway.
func BenchmarkCreate(b *testing.B) {
	s := newServer()
	var module *v1alpha1.IOModule
	for i := range int32(200) {
		module = parse(b, read(b, "testdata/plant.yaml"))[2].(*v1alpha1.IOModule)
		module.Name = fmt.Sprint("plc-", i)
		module.Spec.Modbus.UnitID = &i
		s.apply(b, module)
		s.Recent = append(s.Recent[max(0, len(s.Recent)-31):], module)
	}
	for b.Loop() {
		s.Edit(b.Context(), nil, module)
	}
}

// BenchmarkEdit edits the objects of a Unit with 100,000 tags.
func BenchmarkEdit(b *testing.B) {
	objects := parse(b, read(b, "testdata/plant.yaml"))
	for i := range 100 {
		inputs := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: "site", Name: fmt.Sprint("inputs-", i)}}
		inputs.Spec.UnitRef.Name = "station"
		for j := range 1000 {
			inputs.Spec.Tags = append(inputs.Spec.Tags, v1alpha1.Tag{
				Name: fmt.Sprint("t", j), IOModuleRef: v1alpha1.IOModuleReference{Name: "plc"}, Address: fmt.Sprint("input:", 100+j),
				DataType: "uint16",
			})
		}
		objects = append(objects, inputs)
	}
	s := newServer()
	s.apply(b, objects...)
	for _, object := range []metav1.Object{objects[2], objects[3], objects[6], objects[len(objects)-1]} {
		b.Run(object.GetName(), func(b *testing.B) {
			for b.Loop() {
				s.Edit(b.Context(), object, object)
			}
		})
	}
}

// Req: S-22
func TestLogicCannotUseMonitoredTags(t *testing.T) {
	const plant = `
kind: IOModule
metadata: {name: meter}
spec: {protocol: modbus, modbus: {endpoint: "tcp://192.0.2.1:502"}, channels: [{name: power, address: "input:0", dataType: int16}]}
---
kind: ControlModule
metadata: {name: energy}
spec: {unitRef: {name: hall}, monitorOnly: true, tagsFrom: [{ioModuleRef: {name: meter}, channels: ["*"]}]}
---
kind: Unit
metadata: {name: hall}
spec: `
	for spec, want := range map[string]int{
		"{keyValues: [energy/power]}":                                                0,
		"{interlocks: [{name: peak, tag: energy/power, above: 9}]}":                  1,
		"{completeWhen: {tag: energy/power, above: 9}}":                              1,
		"{safeWhen: [{tag: energy/power, below: 1}]}":                                1,
		"{sequences: {stop: [{until: {tag: energy/power, below: 1, timeout: 1s}}]}}": 1,
	} {
		for _, order := range [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
			objects := parse(t, plant+spec)
			found := texts(newServer().apply(t, objects[order[0]], objects[order[1]], objects[order[2]]))
			assert.Equal(t, want, strings.Count(fmt.Sprint(found), "with monitorOnly"), "%s in order %v: %v", spec, order, found)
		}
	}
}
