package plant

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/alarms"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// summaryLines returns the summary in lines of a width.
func (p *plant) summaryLines(where string, width int) []terminal.Line {
	const separator = "; "
	whole := p.summary(where)[0]
	var out []terminal.Line
	line := ""
	for _, part := range strings.SplitAfter(whole.Text, separator) {
		if line != "" && terminal.TextWidth(strings.TrimRight(line+part, " ")) > width {
			out = append(out, terminal.Line{{Text: line, Severity: whole.Severity}})
			line = "  "
		}
		line += part
	}
	return terminal.Fit(width, append(out, terminal.Line{{Text: line, Severity: whole.Severity}})...)
}

// summary counts all objects in one line. The line has the severity of the most urgent object.
func (p *plant) summary(where string) terminal.Line {
	sections := p.sections()
	s := &summaryBuilder{unread: p.unread, severity: terminal.Good}
	s.addUnits(sections[unitSection].rows)
	s.addAlarms(p.alarms)
	s.addModules(p.modules)

	// These sections have rows only for the objects that need attention.
	notReady := len(sections[controllerSection].rows)
	s.add("controllers", "Controller", len(p.controllers),
		stateCount{"not ready", notReady, terminal.Warning},
		stateCount{"ready", len(p.controllers) - notReady, terminal.Plain})
	s.add("talosmachines", "machine", len(p.machines),
		stateCount{"to check", len(sections[machineSection].rows), terminal.Warning})
	s.add("talosclusters", "TalosCluster", len(p.clusters),
		stateCount{"with a problem", len(sections[clusterSection].rows), terminal.Warning})
	return terminal.Line{{Text: frontend.Clean(where + ": " + strings.Join(s.parts, "; ")), Severity: s.severity}}
}

// summaryBuilder collects one part of the summary for each kind, and the highest severity.
type summaryBuilder struct {
	// unread has the resources that were not read. They get no part.
	unread   map[string]bool
	parts    []string
	severity terminal.Severity
}

// stateCount is the number of objects in one state, and the urgency of that state.
type stateCount struct {
	state    string
	count    int
	severity terminal.Severity
}

// escalate raises the severity of the summary to Warning or Alarm. It never lowers it, and ignores other severities.
func (s *summaryBuilder) escalate(severity terminal.Severity) {
	urgent := severity == terminal.Warning || severity == terminal.Alarm
	if urgent && s.severity != terminal.Alarm {
		s.severity = severity
	}
}

// add adds a part such as "3 Units (1 Held, 2 Running)". noun is in the singular. States without objects are left out.
func (s *summaryBuilder) add(resource, noun string, total int, counts ...stateCount) {
	if s.unread[resource] {
		return
	}
	if total != 1 {
		noun += "s"
	}
	text := fmt.Sprintf("%d %s", total, noun)
	var states []string
	for _, c := range counts {
		if c.count > 0 {
			states = append(states, fmt.Sprintf("%d %s", c.count, c.state))
			s.escalate(c.severity)
		}
	}
	if len(states) > 0 {
		text += " (" + strings.Join(states, ", ") + ")"
	}
	s.parts = append(s.parts, text)
}

// addUnits counts the Units by state. The states keep the order of the rows, so the most urgent one comes first.
func (s *summaryBuilder) addUnits(rows []plantRow) {
	var counts []stateCount
	for _, row := range rows {
		stateCell := row.Cells[0]
		state := cmp.Or(frontend.Clean(stateCell.Text), "without state")
		if i := slices.IndexFunc(counts, func(c stateCount) bool { return c.state == state }); i >= 0 {
			counts[i].count++
		} else {
			counts = append(counts, stateCount{state: state, count: 1})
		}
		s.escalate(stateCell.Severity)
		switch row.Rank {
		case units.RankAlarm:
			s.escalate(terminal.Alarm)
		case units.RankUnhealthy:
			s.escalate(terminal.Warning)
		}
	}
	s.add("units", "Unit", len(rows), counts...)
}

func (s *summaryBuilder) addAlarms(all []physical.Alarm) {
	if len(all) == 0 {
		return
	}
	counts := map[string]int{}
	for i := range all {
		counts[string(all[i].Status.State)]++
		s.escalate(alarms.Severity(&all[i]))
	}
	s.add("alarms", "alarm", len(all),
		stateCount{"Unacknowledged", counts["Unacknowledged"], terminal.Warning},
		stateCount{"Acknowledged", counts["Acknowledged"], terminal.Plain},
		stateCount{"Returned", counts["Returned"], terminal.Warning},
		stateCount{"Shelved", counts["Shelved"], terminal.Plain})
}

func (s *summaryBuilder) addModules(all []physical.IOModule) {
	counts := map[string]int{}
	for i := range all {
		counts[string(cmp.Or(all[i].Status.State, physical.ModuleUnknown))]++
	}
	s.add("iomodules", "IOModule", len(all),
		stateCount{"Fault", counts["Fault"], terminal.Alarm},
		stateCount{"Offline", counts["Offline"], terminal.Alarm},
		stateCount{"Unknown", counts["Unknown"], terminal.Warning},
		stateCount{"Online", counts["Online"], terminal.Plain})
}
