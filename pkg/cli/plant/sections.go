package plant

import (
	"cmp"
	"slices"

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
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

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

// Positions of the sections.
const (
	unitSection = iota
	alarmSection
	moduleSection
	controllerSection
	machineSection
	clusterSection
)

// emptySections returns the sections with their columns, and without rows.
func emptySections() []section {
	return []section{
		unitSection: {
			kind: physical.SchemeGroupVersion.WithKind("Unit"),
			wide: terminal.WideColumns("RUN", "PARAMETERS", "DESCRIPTION", "RUNTIME POD", "LAST COMMAND"),
			header: append(terminal.Columns("UNIT", "STATE", "SINCE"),
				terminal.Column{Name: "HELD BY", MinWidth: 16}, terminal.Column{Name: "RUNTIME"},
				terminal.Column{Name: "NOTES", MinWidth: 16}),
		},
		// This section needs no columns, because alarms.Table builds its table.
		alarmSection: {kind: physical.SchemeGroupVersion.WithKind("Alarm")},
		moduleSection: {
			kind:   physical.SchemeGroupVersion.WithKind("IOModule"),
			wide:   terminal.WideColumns("PROBE", "MESSAGE"),
			header: terminal.Columns("IOMODULE", "STATE", "REASON", "SINCE", "ENDPOINT"),
		},
		controllerSection: {
			kind:   physical.SchemeGroupVersion.WithKind("Controller"),
			wide:   terminal.WideColumns("MESSAGE"),
			header: terminal.Columns("CONTROLLER", "STATE", "REASON", "SINCE", "NODE"),
		},
		machineSection: {
			kind: talos.SchemeGroupVersion.WithKind("TalosMachine"),
			wide: terminal.WideColumns("UUID", "SEEN AT", "SERIAL", "HARDWARE"),
			header: []terminal.Column{
				{Name: "MACHINE"}, {Name: "CLUSTER", Wide: true}, {Name: "ENDPOINT"}, {Name: "STATE"}, {Name: "WAITS FOR", MinWidth: 16},
			},
		},
		clusterSection: {
			kind:   talos.SchemeGroupVersion.WithKind("TalosCluster"),
			wide:   terminal.WideColumns("MESSAGE"),
			header: append(terminal.Columns("TALOSCLUSTER", "REASON"), terminal.SentenceColumn("FINDINGS")),
		},
	}
}

// sections returns the tables in their order, each with the most urgent objects first. All Units and all unshelved alarms get a row.
// Objects of the other kinds get one only if they need attention.
func (p *plant) sections() []section {
	sections := emptySections()
	add := func(at int, object metav1.Object, shown terminal.Row) {
		row := plantRow{kind: sections[at].kind, namespace: object.GetNamespace(), name: object.GetName(), Row: shown}
		row.object, _ = object.(runtime.Object)
		sections[at].rows = append(sections[at].rows, row)
	}
	activeAlarmsOf := map[types.NamespacedName][]physical.Alarm{}
	// The alarms are already sorted by urgency, so the index of an alarm serves as its rank.
	for rank, alarm := range p.unshelved() {
		add(alarmSection, &alarm, terminal.Row{Rank: rank, State: string(alarm.Status.State) + " " + alarm.Status.Summary})
		if alarm.Spec.Kind == isa18.KindUnit && alarm.Active() {
			unit := types.NamespacedName{Namespace: alarm.Namespace, Name: alarm.Spec.Name}
			activeAlarmsOf[unit] = append(activeAlarmsOf[unit], alarm)
		}
	}
	for i := range p.units {
		unit := &p.units[i]
		add(unitSection, unit, units.Row(unit, activeAlarmsOf[types.NamespacedName{Namespace: unit.Namespace, Name: unit.Name}], p.now))
	}
	for i := range p.modules {
		module := &p.modules[i]
		deviceReplaced := module.DeviceReplaced() != nil
		healthy := module.Status.State == physical.ModuleOnline && !deviceReplaced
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
			table.Add(terminal.Span{Text: object.GetNamespace()}, terminal.Span{Text: string(override.Type), Severity: terminal.Warning},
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
