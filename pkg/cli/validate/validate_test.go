package validate

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
	"golang.org/x/text/encoding/unicode"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

const (
	artifacts = "../../../artifacts/"
	group     = "apiVersion: physical.fieldplane.dev/v1alpha1\n"
	unit      = group + "kind: Unit\nmetadata: {name: pump}\nspec: {}\n"
	device    = group + `kind: IOModule
metadata: {name: drive}
spec:
  protocol: modbus
  modbus: {endpoint: "tcp://192.0.2.1:502"}
`
	tags = group + `kind: ControlModule
metadata: {name: pump}
spec:
  unitRef: {name: pump}
  tags:
  - {name: flow, ioModuleRef: {name: drive}, address: "input:0", dataType: uint16}
`
	cluster = `apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosCluster
metadata: {name: plant}
spec:
  controlPlaneEndpoint: https://192.0.2.1:6443
  secretsRef: {name: plant}
  versionContract: v1.13
  kubernetesVersion: v1.36.0
`
	plant = unit + "---\n" + device + "---\n" + tags
)

func machine(number int, hostname string) string {
	return fmt.Sprintf(`---
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosMachine
metadata: {name: 4c4c4544-0000-4000-8000-00000000000%d}
spec:
  clusterRef: {name: plant}
  identity: {uuid: 4c4c4544-0000-4000-8000-00000000000%[1]d}
  approved: true
  role: worker
  install: {disk: /dev/sda}
  network: {hostname: %s}
`, number, hostname)
}

func newSession(input string) *plugintest.Session {
	s := plugintest.NewSession(plugintest.Root(func(env connection.Environment) []*cobra.Command {
		env.Connect = nil
		return []*cobra.Command{NewCommand(env)}
	}))
	s.Input = input
	s.NoTerminal = true
	return s
}

func check(input string) *plugintest.Session {
	return newSession(input).RunUnrecorded("validate", "-f", "-")
}

func edit(text string, replacements ...string) string {
	return strings.NewReplacer(replacements...).Replace(text)
}

func item(text string) string { return "- " + edit(strings.TrimSpace(text), "\n", "\n  ") + "\n" }

func readArtifact(t testing.TB, name string) string {
	text, err := os.ReadFile(artifacts + name)
	require.NoError(t, err)
	return string(text)
}

// Req: A-14
func TestShippedManifestsAreValid(t *testing.T) {
	for _, dir := range []string{"examples", "profiles", "station"} {
		s := newSession("").RunUnrecorded("validate", "-f", artifacts+dir)
		assert.Zero(t, s.Code, "%s%s", s.Out, s.ErrOut)
	}
}

func TestNaturalInputsAreValid(t *testing.T) {
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(plant)
	require.NoError(t, err)
	const unitJSON = "{\n\t\"apiVersion\": \"physical.fieldplane.dev/v1alpha1\",\n\t\"kind\": \"Unit\",\n" +
		"\t\"metadata\": {\"name\": \"a\"}\n}"
	generated := edit(unit, "name:", "generateName:")
	for name, input := range map[string]string{
		"comments":     "# a\n---\n\n--- # b\n" + plant + "...\n---\n# c\n",
		"CRLF and BOM": "\uFEFF" + edit(plant, "\n", "\r\n"),
		"UTF-16":       utf16,
		"JSON":         unitJSON,
		"List":         "apiVersion: v1\nkind: List\nitems:\n" + item(unit) + item(device) + item(tags),
		"typed list":   group + "kind: UnitList\nitems:\n- metadata: {name: a}\n",
		"merge key":    edit(plant, "- {name: flow", "- &flow {name: flow") + "  - {<<: *flow, name: level, address: \"input:1\"}\n",
		"boolean":      cluster + "  paused: yes\n",
		"other APIs":   plant + "---\napiVersion: example.com/v1\nkind: Unit\na: 1\n---\napiVersion: v1\nkind: Secret\n",
		"generateName": generated + "---\n" + generated,
		"namespaces":   plant + "---\n" + edit(plant, "metadata: {", "metadata: {namespace: b, "),
		"machines":     cluster + machine(1, "a") + machine(2, "b"),
		"export": edit(unit, "name: pump", `name: pump, uid: a, resourceVersion: "7", creationTimestamp: "2026-01-01T00:00:00Z",
  managedFields: [{manager: a, fieldsV1: {"f:spec": {}}}]`) + "status: {state: Held}\n",
	} {
		s := check(input)
		assert.Zero(t, s.Code, "%s: %s%s", name, s.Out, s.ErrOut)
	}
}

// Req: A-14
func TestMistakesAreExplained(t *testing.T) {
	const interlock = "{interlocks: [{name: a, tag: pump/flow, above: 480}]}"
	bomb := "a0: &a0 " + strings.Repeat("x", 1000) + "\n"
	for i := range 9 {
		bomb += fmt.Sprintf("a%d: &a%[1]d [%s]\n", i+1, strings.Repeat(fmt.Sprintf("*a%d,", i), 9))
	}
	for name, input := range map[string]string{
		"empty":            "# nothing\n",
		"only other APIs":  "apiVersion: v1\nkind: Secret\n",
		"kind":             edit(plant, "IOModule", "IoModul"),
		"kind of a server": edit(unit, "Unit", "Alarm"),
		"group":            edit(unit, "fieldplane", "feildplane") + "---\n" + edit(device, "physical", "talos"),
		"no version":       edit(plant, group, ""),
		"foreign field":    edit(plant, "modbus: {", "modbus: {slaveId: 1, "),
		"several":          edit(plant, `"input:0"`, "40001", "uint16", "uint61", "protocol", "protokol", "spec: {}", "spec: {color: red}"),
		"boolean":          edit(unit, "{}", "{description: no}"),
		"structures":       edit(plant, "  - {name: flow", "    {name: flow", "modbus: {", "modbus: {unitID: 1.5, ", "{}", "[a]"),
		"metadata":         edit(unit, "name: pump", "name: Pump, namespace: a.b, labels: {a.b/c: d e, a: b}"),
		"size":             edit(unit, "name: pump", "name: pump, annotations: {a: "+strings.Repeat("a", 130<<10)+"}"),
		"syntax":           edit(plant, "  protocol", "\tprotocol", "spec: {}", "spec: {a: 1}"),
		"indentation":      edit(plant, "  modbus:", " modbus:"),
		"duplicate field":  device + "  protocol: modbus\n",
		"missing ---":      unit + "apiVersion: v1\nkind: Secret\n",
		"needless ---":     edit(unit, "spec", "---\nspec"),
		"same object":      plant + "---\n" + unit,
		"List":             "apiVersion: v1\nkind: List\nitems:\n" + item(unit) + item(edit(device, "tcp:", "tpc:")),
		"merge key":        edit(plant, "- {name: flow", "- &flow {name: flow", "uint16", "a") + "  - {<<: *flow, name: B}\n",
		"missing device":   edit(plant, "metadata: {name: drive", "metadata: {name: drvie"),
		"included profile": device + "  profileRef: {name: eastron-sdm630}\n",
		"limit":            edit(plant, "uint16", "uint16, range: {low: 0, high: 5}", "{}", interlock),
		"simulation":       group + "kind: IOModule\nmetadata: {name: a}\nspec: {protocol: simulation, simulation: {}}\n",
		"range":            cluster + "  discovery: {cidrs: [10.0.0.0/8]}\n",
		"patch":            cluster + "  configPatches:\n  - inline: 'machine: {sysctl: {}}'\n" + machine(1, "a"),
		"same hostname":    cluster + machine(1, "a") + machine(2, "a"),
		"aliases":          bomb,
		"cycle":            "a: &a [*a]\n",
		"comma":            edit(plant, "uint16", "uint16, description: Flow, filtered"),
		"type of a PLC":    device + "  channels: [{name: a, address: \"input:0\", dataType: INT}]\n",
		"control codes":    edit(unit, "{}", `{"\e[2J\n": 1}`),
	} {
		t.Run(name, func(t *testing.T) { newSession(input).Run(t, "validate", "-f", "-").WantRefused(t) })
	}
}

// Req: A-14
//
//test:extended
func TestMistakesInExamplesAreFound(t *testing.T) {
	text, err := os.ReadFile("testdata/mistakes.yaml")
	require.NoError(t, err)
	var mistakes []struct {
		Name, File, Right, Wrong, Found string
		Plausible                       bool
	}
	require.NoError(t, yaml.Unmarshal(text, &mistakes))
	require.NotEmpty(t, mistakes)
	for _, mistake := range mistakes {
		t.Run(mistake.Name, func(t *testing.T) {
			dir := t.TempDir()
			require.NoError(t, os.CopyFS(dir, os.DirFS(artifacts+"examples")))
			right := readArtifact(t, "examples/"+mistake.File+".yaml")
			require.Contains(t, right, mistake.Right)
			wrong := strings.Replace(right, mistake.Right, mistake.Wrong, 1)
			require.NoError(t, os.WriteFile(filepath.Join(dir, mistake.File+".yaml"), []byte(wrong), 0o600))
			s := newSession("").RunUnrecorded("validate", "-f", dir)
			assert.Equal(t, mistake.Plausible, s.Code == 0, s.Out)
			if !mistake.Plausible {
				assert.Regexp(t, `(?m)^\S*`+cmp.Or(mistake.Found, mistake.File)+`\.yaml:\d+`, s.Out)
			}
		})
	}
}

// Req: A-14
func TestWarningsFailUnlessAllowed(t *testing.T) {
	newSession(tags).Run(t, "validate", "-f", "-").WantRefused(t)
	newSession(tags).Run(t, "validate", "-f", "-", "--allow-warnings").WantOK(t)
	newSession(edit(tags, "input", "inpt", "uint16", "a")).RunUnrecorded("validate", "-f", "-", "--allow-warnings").WantRefused(t)
}

// Req: A-14
func TestDriveWithoutHeartbeatPasses(t *testing.T) {
	const logic = `spec: {safeWhen: [{tag: pump/flow, below: 1}], sequences: {stop: [{write: {tag: pump/word, value: "6"}}]}}`
	const command = `  - {name: word, ioModuleRef: {name: drive}, address: "holding:0", dataType: uint16, access: Write, role: Command}`
	newSession(edit(plant, "spec: {}", logic)+command).Run(t, "validate", "-f", "-").WantOK(t)
}

func TestDirectoriesAreReadAsUsersMeanThem(t *testing.T) {
	type files = map[string]string
	for _, tc := range []struct {
		name  string
		files files
		args  string
		code  int
	}{
		{"folder for each kind", files{"a/u.yaml": unit, "b/d.yml": device, "b/c/t.yaml": tags}, "-f .", 0},
		{"same file twice", files{"a/p.yaml": plant}, "-R -f a -f ./a/p.yaml", 0},
		{"pattern of the shell", files{"u.yaml": unit, "d.yaml": device, "t.yaml": tags}, "-f u.yaml d.yaml t.yaml", 0},
		{"stations", files{"r/a/p.yaml": plant, "r/b/p.yaml": plant, "s/a/p.yaml": plant, "s/b/p.yaml": plant}, "-f .", 0},
		{"stations in one namespace", files{"a/u.yaml": unit, "b/u.yaml": unit}, "-f . -n site", 1},
		{"station lacks a device", files{"a/p.yaml": plant, "b/u/u.yaml": unit, "b/t/t.yaml": tags}, "-f .", 1},
		{"shared base", files{"base/t.yaml": tags, "base/u.yaml": unit, "a/d.yaml": device, "b/d.yaml": device}, "-f .", 0},
		{"copy in the same folder", files{"a/u.yaml": unit, "a/v.yaml": unit}, "-f .", 1},
		{"copy in a subfolder", files{"a/u.yaml": unit, "a/old/u.yaml": unit}, "-f .", 1},
		{"namespace flag", files{"p.yaml": edit(plant, "metadata: {name: drive", "metadata: {namespace: a, name: drive")}, "-f . -n a", 0},
		{"repository", files{
			"base/p.yaml": plant, ".git/u.yaml": unit + "a: 1", "README.md": "kind: [", "tsconfig.json": "{// a", "values.yaml": "kind: a",
			"chart/Chart.yaml": "", "chart/templates/u.yaml": group + "{{- if }}",
			"site/patches/d.yaml":     edit(device, "protocol: modbus", ""),
			"site/kustomization.yaml": "resources: [../base]\npatches:\n- path: patches/d.yaml\n",
		}, "-f .", 0},
		{"missing file", nil, "-f a.yaml", 1},
		{"empty folder", nil, "-f .", 1},
		{"no flag", nil, "", 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for name, text := range tc.files {
				require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
				require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
			}
			assert.Equal(t, tc.code, newSession("").Run(t, strings.Fields("validate "+tc.args)...).Code)
		})
	}
}

func keysOf(node *yaml.Node) []*yaml.Node {
	var keys []*yaml.Node
	for i, child := range node.Content {
		if node.Kind == yaml.MappingNode && i%2 == 0 {
			keys = append(keys, child)
		}
		keys = append(keys, keysOf(child)...)
	}
	return keys
}

// Req: A-14
func TestMisspelledFieldIsTheOnlyFinding(t *testing.T) {
	text := readArtifact(t, "station/station.yaml")
	var keys []*yaml.Node
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for root := new(yaml.Node); decoder.Decode(root) == nil; root = new(yaml.Node) {
		keys = append(keys, keysOf(root)...)
	}
	keys = slices.DeleteFunc(keys, func(key *yaml.Node) bool { return key.Value == "kind" || key.Value == "apiVersion" })
	require.NotEmpty(t, keys)
	for i := 0; i < len(keys); i += testkit.Cases(7, 1) {
		key := keys[i]
		lines := strings.Split(text, "\n")
		lines[key.Line-1] = string(slices.Insert([]rune(lines[key.Line-1]), key.Column, 'q'))
		s := check(strings.Join(lines, "\n"))
		assert.Regexp(t, fmt.Sprintf(`^<stdin>:%d:%d: error: .* "%s"\?\n$`, key.Line, key.Column, key.Value), s.Out)
	}
}

// Req: A-14
//
//test:extended
func TestInvalidObjectCausesNoOtherFindings(t *testing.T) {
	var all []string
	names, err := filepath.Glob(artifacts + "examples/*.yaml")
	require.NoError(t, err)
	for _, name := range append(names, artifacts+"station/station.yaml") {
		all = append(all, strings.Split(readArtifact(t, strings.TrimPrefix(name, artifacts)), "\n---\n")...)
	}
	for i, text := range all {
		if strings.Contains(text, group) {
			broken := slices.Clone(all)
			broken[i] += "\nunknown: 1"
			s := check(strings.Join(broken, "\n---\n"))
			assert.Equal(t, 1, strings.Count(s.Out, "\n"), s.Out)
		}
	}
}

func FuzzValidate(f *testing.F) {
	f.Add(readArtifact(f, "station/station.yaml"))
	f.Add(cluster + "  configPatches:\n  - inline: 'machine: {}'\n" + machine(1, "a"))
	f.Add("kind: List\nitems:\n" + item(unit) + "- &a {<<: [{a: 1}], ? [b]: c}\n- null\n- *a\n")
	f.Add("kind: List\nitems: [{kind: Unit, spec: {interlocks: [null]}}, 1]\n")
	f.Fuzz(func(t *testing.T, input string) {
		s := check(input)
		assert.Regexp(t, `^(<stdin>:\d+:\d+: (error|warning): .*\n)*(0 errors .*\n)?$`, s.Out)
	})
}

// Req: A-14
func TestFileInWindows1252IsRefused(t *testing.T) {
	wrong := edit(plant, "spec: {}", "spec:\n  interlocks:\n  - {name: fault, tag: pump/flow, in: [\"St\xf6rung\"]}",
		"dataType: uint16", "dataType: string, count: 10")
	s := check(wrong)
	assert.NotZero(t, s.Code)
	assert.Regexp(t, `^<stdin>:6:\d+: error: Unit/pump: spec.interlocks\[0\].in\[0\]: .* save the file as UTF-8`, s.Out)
	assert.Zero(t, check(edit(wrong, "\xf6", "ö")).Code)
}
