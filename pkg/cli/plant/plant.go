package plant

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/alarms"
	"github.com/fieldplane/fieldplane/pkg/cli/devices"
	"github.com/fieldplane/fieldplane/pkg/cli/machines"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/machinename"
)

// plant has the objects of all kinds at one time.
type plant struct {
	units       []physical.Unit
	alarms      []physical.Alarm
	modules     []physical.IOModule
	controllers []physical.Controller
	machines    []talos.TalosMachine
	clusters    []talos.TalosCluster
	// texts are those of the Unit that the user named.
	texts frontend.Texts
	// missing has the kinds that could not be read. notes explain why.
	missing map[string]bool
	notes   []string
	now     time.Time
}

// plantRow is an object in a section.
type plantRow struct {
	kind            schema.GroupVersionKind
	namespace, name string
	object          runtime.Object
	terminal.Row
}

// section is the table of one kind.
type section struct {
	kind         schema.GroupVersionKind
	header, wide []terminal.Column
	rows         []plantRow
}

// read reads all kinds in parallel, or only the Unit that the user named and its alarms. It fails only if no kind can be read, because a
// user may have permissions on only some.
func (c *statusCommand) read(ctx context.Context) (*plant, error) {
	ctx, cancel := context.WithTimeout(ctx, frontend.ReadTimeout)
	defer cancel()
	plant := &plant{missing: map[string]bool{}, now: c.Clock.Now()}
	ofPhysical := c.Client.PhysicalV1alpha1()
	ofTalos := c.Client.TalosV1alpha1()
	reads := []kindReader{
		readerOf("units", ofPhysical.Units(c.Namespace).List, &plant.units),
		readerOf("alarms", ofPhysical.Alarms(c.Namespace).List, &plant.alarms),
		readerOf("iomodules", ofPhysical.IOModules(c.Namespace).List, &plant.modules),
		readerOf("controllers", ofPhysical.Controllers(c.Namespace).List, &plant.controllers),
		readerOf("talosmachines", ofTalos.TalosMachines(c.Namespace).List, &plant.machines),
		readerOf("talosclusters", ofTalos.TalosClusters(c.Namespace).List, &plant.clusters),
	}
	if c.unit != "" {
		const unitsAndAlarms = 2
		for _, other := range reads[unitsAndAlarms:] {
			plant.missing[other.resource] = true
		}
		reads = reads[:unitsAndAlarms]
	}
	errs := make([]error, len(reads))
	var all sync.WaitGroup
	for i := range reads {
		all.Go(func() { errs[i] = reads[i].read(ctx) })
	}
	all.Wait()

	plant.noteMissing(reads, errs)
	allFailed := !slices.Contains(errs, nil)
	namedUnitFailed := c.unit != "" && errs[0] != nil
	if allFailed || namedUnitFailed {
		return nil, c.explain(errs[0])
	}
	plant.alarms = alarms.Select(plant.alarms, c.unit)
	if c.unit != "" {
		plant.units = slices.DeleteFunc(plant.units, func(unit physical.Unit) bool { return unit.Name != c.unit })
		if len(plant.units) == 0 {
			return nil, frontend.NewError(fmt.Sprintf("%s: there is no Unit %s", c.scope(), c.unit), "List them with: kubectl get units -A")
		}
		if len(plant.units) == 1 {
			plant.texts = units.ReadTexts(ctx, c.Target, &plant.units[0])
		}
	}
	return plant, nil
}

// kindReader reads all objects of one resource.
type kindReader struct {
	resource string
	read     func(context.Context) error
}

// readerOf returns a reader that stores the items of a list. T is the type of the items of L.
func readerOf[L runtime.Object, T any](resource string, list func(context.Context, metav1.ListOptions) (L, error), items *[]T) kindReader {
	return kindReader{resource, func(ctx context.Context) error {
		result, err := list(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		return meta.EachListItem(result, func(item runtime.Object) error {
			*items = append(*items, *any(item).(*T))
			return nil
		})
	}}
}

// noteMissing records the kinds that could not be read, and the reasons.
func (p *plant) noteMissing(reads []kindReader, errs []error) {
	var forbidden []string
	for i, err := range errs {
		resource := reads[i].resource
		switch {
		case err == nil:
			continue
		case apierrors.IsForbidden(err):
			forbidden = append(forbidden, resource)
		case frontend.NotServed(err):
			p.notes = append(p.notes, fmt.Sprintf("Not shown: %s. This cluster does not serve them.", resource))
		default:
			p.notes = append(p.notes, fmt.Sprintf("Not shown: %s. Cannot read them: %s", resource, frontend.Clean(err.Error())))
		}
		p.missing[resource] = true
	}
	if len(forbidden) > 0 {
		p.notes = append(p.notes, "Not shown: "+strings.Join(forbidden, ", ")+". You may not list them.")
	}
}

// explain returns the error for a plant that cannot be read.
func (c *statusCommand) explain(err error) error {
	failed := &frontend.Error{Cause: err, Problem: "cannot read the state of the plant: " + frontend.Clean(err.Error())}
	switch {
	case frontend.NotServed(err):
		failed.Problem = "this cluster does not serve the API groups of fieldplane"
		failed.Advice = "Check that fieldplane is installed and that you use the right cluster: kubectl get apiservice " +
			frontend.PhysicalAPIService
	case apierrors.IsForbidden(err):
		failed.Advice = "You need list on units, alarms, iomodules, controllers, talosmachines and talosclusters, " +
			"as in the ClusterRole fieldplane-view."
		if c.Namespace == metav1.NamespaceAll {
			failed.Advice += " Without -A, the command reads only one namespace."
		}
	case apierrors.IsUnauthorized(err):
		failed.Advice = "Check the credentials of your kubeconfig: kubectl auth whoami"
	case frontend.Unavailable(err):
		failed.Advice = "Check that the fieldplane server runs: kubectl get apiservice " + frontend.PhysicalAPIService
	default:
		failed.Advice = "Check that the cluster answers: kubectl version"
	}
	return failed
}

// Positions of the sections.
const (
	unitSection = iota
	alarmSection
	moduleSection
	controllerSection
	machineSection
	clusterSection
)

// sections returns the tables in their order, each with the most urgent objects first.
func (p *plant) sections() []section {
	sections := []section{
		{
			kind: physical.SchemeGroupVersion.WithKind("Unit"),
			wide: terminal.WideColumns("RUN", "PARAMETERS", "DESCRIPTION", "RUNTIME POD", "LAST COMMAND"),
			header: append(terminal.Columns("UNIT", "STATE", "SINCE"),
				terminal.Column{Name: "HELD BY", MinWidth: 16}, terminal.Column{Name: "RUNTIME"},
				terminal.Column{Name: "NOTES", MinWidth: 16}),
		},
		// Alarms have a table of their own.
		{kind: physical.SchemeGroupVersion.WithKind("Alarm")},
		{
			kind:   physical.SchemeGroupVersion.WithKind("IOModule"),
			wide:   terminal.WideColumns("PROBE", "MESSAGE"),
			header: terminal.Columns("IOMODULE", "STATE", "REASON", "SINCE", "ENDPOINT"),
		},
		{
			kind:   physical.SchemeGroupVersion.WithKind("Controller"),
			wide:   terminal.WideColumns("MESSAGE"),
			header: terminal.Columns("CONTROLLER", "STATE", "REASON", "SINCE", "NODE"),
		},
		{
			kind: talos.SchemeGroupVersion.WithKind("TalosMachine"),
			wide: terminal.WideColumns("UUID", "SEEN AT", "SERIAL", "HARDWARE"),
			header: []terminal.Column{
				{Name: "MACHINE"}, {Name: "CLUSTER", Wide: true}, {Name: "ENDPOINT"}, {Name: "STATE"}, {Name: "WAITS FOR", MinWidth: 16},
			},
		},
		{
			kind:   talos.SchemeGroupVersion.WithKind("TalosCluster"),
			wide:   terminal.WideColumns("MESSAGE"),
			header: append(terminal.Columns("TALOSCLUSTER", "REASON"), terminal.SentenceColumn("FINDINGS")),
		},
	}
	add := func(at int, object metav1.Object, shown terminal.Row) {
		row := plantRow{kind: sections[at].kind, namespace: object.GetNamespace(), name: object.GetName(), Row: shown}
		row.object, _ = object.(runtime.Object)
		sections[at].rows = append(sections[at].rows, row)
	}
	active := map[types.NamespacedName][]physical.Alarm{}
	for rank, alarm := range p.unshelved() {
		add(alarmSection, &alarm, terminal.Row{Rank: rank, State: string(alarm.Status.State) + " " + alarm.Status.Summary})
		if alarm.Spec.Kind == isa18.KindUnit && alarm.Active() {
			unit := types.NamespacedName{Namespace: alarm.Namespace, Name: alarm.Spec.Name}
			active[unit] = append(active[unit], alarm)
		}
	}
	for i := range p.units {
		unit := &p.units[i]
		add(unitSection, unit, units.Row(unit, active[types.NamespacedName{Namespace: unit.Namespace, Name: unit.Name}], p.now))
	}
	for i := range p.modules {
		module := &p.modules[i]
		healthy := module.Status.State == physical.ModuleOnline && frontend.Exchanged(module) == nil
		if !healthy || module.OutOfServiceAt(p.now) != nil {
			add(moduleSection, module, devices.ModuleRow(module, p.now))
		}
	}
	for i := range p.controllers {
		if controller := &p.controllers[i]; !devices.ControllerReady(controller) {
			add(controllerSection, controller, devices.ControllerRow(controller, p.now))
		}
	}
	for i := range p.machines {
		if row, waits := machines.MachineRow(&p.machines[i]); waits {
			add(machineSection, &p.machines[i], row)
		}
	}
	for i := range p.clusters {
		if row, unsettled := machines.ClusterRow(&p.clusters[i]); unsettled {
			add(clusterSection, &p.clusters[i], row)
		}
	}
	for i := range sections {
		sections[i].sort()
	}
	return sections
}

// unshelved returns the alarms that status lists, the most urgent first.
func (p *plant) unshelved() []physical.Alarm {
	return slices.DeleteFunc(slices.Clone(p.alarms), alarms.Shelved)
}

// title returns what users call the object of a row.
func (r plantRow) title() string {
	if machine, ok := r.object.(*talos.TalosMachine); ok {
		return machinename.Of(machine)
	}
	return r.name
}

// sort puts the most urgent rows first.
func (s section) sort() {
	slices.SortStableFunc(s.rows, func(a, b plantRow) int {
		return cmp.Or(cmp.Compare(a.Rank, b.Rank), cmp.Compare(a.namespace, b.namespace), cmp.Compare(a.name, b.name))
	})
}

// table returns the table of a section.
func (s section) table(namespaces bool) *terminal.Table {
	table := &terminal.Table{Header: slices.Concat(s.header, s.wide)}
	if namespaces {
		table.Header = append(terminal.Columns("NAMESPACE"), table.Header...)
	}
	for _, row := range s.rows {
		var cells []terminal.Span
		if namespaces {
			cells = append(cells, terminal.Span{Text: row.namespace})
		}
		cells = append(append(cells, terminal.Span{Text: row.title()}), row.Cells...)
		cells = append(cells, row.Wide...)
		table.Add(cells...)
	}
	return table
}

// overrides returns the table of the timed overrides that are in effect.
func (p *plant) overrides(namespaces bool) *terminal.Table {
	table := &terminal.Table{Header: []terminal.Column{
		{Name: "NAMESPACE", Wide: !namespaces}, {Name: "OVERRIDE"}, terminal.SentenceColumn("DETAILS"),
	}}
	add := func(object metav1.Object, overrides []physical.TimedOverride) {
		for _, override := range frontend.ActiveOverrides(overrides, p.now) {
			table.Add(terminal.Span{Text: object.GetNamespace()}, terminal.Span{Text: string(override.Type), Tone: terminal.Warning},
				terminal.Span{Text: frontend.DescribeOverride(object.GetName(), override, p.now)})
		}
	}
	for i := range p.units {
		add(&p.units[i], p.units[i].Status.TimedOverrides)
	}
	for i := range p.modules {
		add(&p.modules[i], p.modules[i].Status.TimedOverrides)
	}
	return table
}

// summaryLines returns the summary in lines of a width.
func (p *plant) summaryLines(where string, width int) []terminal.Line {
	const separator = "; "
	whole := p.summary(where)[0]
	var out []terminal.Line
	line := ""
	for _, part := range strings.SplitAfter(whole.Text, separator) {
		if line != "" && terminal.TextWidth(strings.TrimRight(line+part, " ")) > width {
			out = append(out, terminal.Line{{Text: line, Tone: whole.Tone}})
			line = "  "
		}
		line += part
	}
	return terminal.Fit(width, append(out, terminal.Line{{Text: line, Tone: whole.Tone}})...)
}

// summary counts all objects in one line.
func (p *plant) summary(where string) terminal.Line {
	var parts []string
	emphasis := terminal.Good
	escalate := func(tone terminal.Tone) {
		if emphasis == terminal.Good || tone == terminal.Alarm {
			emphasis = tone
		}
	}
	sections := p.sections()
	// count adds a part such as "3 Units (1 Held, 2 Running)". of has the number of objects in each state.
	count := func(resource, one, many string, total int, of map[string]int, order []string, tones map[string]terminal.Tone) {
		if p.missing[resource] {
			return
		}
		name := many
		if total == 1 {
			name = one
		}
		text := fmt.Sprintf("%d %s", total, name)
		var states []string
		for _, state := range order {
			if of[state] > 0 {
				states = append(states, fmt.Sprintf("%d %s", of[state], state))
				if tone, bad := tones[state]; bad {
					escalate(tone)
				}
			}
		}
		if len(states) > 0 {
			text += " (" + strings.Join(states, ", ") + ")"
		}
		parts = append(parts, text)
	}

	states := map[string]int{}
	order := []string{}
	tones := map[string]terminal.Tone{}
	for _, row := range sections[unitSection].rows {
		state := cmp.Or(frontend.Clean(row.Cells[0].Text), "without state")
		if states[state]++; states[state] == 1 {
			order = append(order, state)
		}
		if t := row.Cells[0].Tone; t == terminal.Alarm || t == terminal.Warning {
			tones[state] = t
		}
		if row.Rank == units.RankAlarm {
			escalate(terminal.Alarm)
		} else if row.Rank == units.RankUnhealthy {
			escalate(terminal.Warning)
		}
	}
	count("units", "Unit", "Units", len(p.units), states, order, tones)

	if len(p.alarms) > 0 {
		states = map[string]int{}
		for i := range p.alarms {
			states[string(p.alarms[i].Status.State)]++
			if tone := alarms.Tone(&p.alarms[i]); tone != terminal.Plain {
				escalate(tone)
			}
		}
		count("alarms", "alarm", "alarms", len(p.alarms), states, []string{"Unacknowledged", "Acknowledged", "Returned", "Shelved"},
			map[string]terminal.Tone{"Unacknowledged": terminal.Warning, "Returned": terminal.Warning})
	}

	states = map[string]int{}
	for i := range p.modules {
		states[string(cmp.Or(p.modules[i].Status.State, physical.ModuleUnknown))]++
	}
	count("iomodules", "IOModule", "IOModules", len(p.modules), states, []string{"Fault", "Offline", "Unknown", "Online"},
		map[string]terminal.Tone{"Fault": terminal.Alarm, "Offline": terminal.Alarm, "Unknown": terminal.Warning})

	notReady := len(sections[controllerSection].rows)
	count("controllers", "Controller", "Controllers", len(p.controllers),
		map[string]int{"not ready": notReady, "ready": len(p.controllers) - notReady},
		[]string{"not ready", "ready"}, map[string]terminal.Tone{"not ready": terminal.Warning})

	const toCheck = "to check"
	count("talosmachines", "machine", "machines", len(p.machines), map[string]int{toCheck: len(sections[machineSection].rows)},
		[]string{toCheck}, map[string]terminal.Tone{toCheck: terminal.Warning})
	unsettled := len(sections[clusterSection].rows)
	count("talosclusters", "TalosCluster", "TalosClusters", len(p.clusters), map[string]int{"with a problem": unsettled},
		[]string{"with a problem"},
		map[string]terminal.Tone{"with a problem": terminal.Warning})
	return terminal.Line{{Text: frontend.Clean(where + ": " + strings.Join(parts, "; ")), Tone: emphasis}}
}
