package plant

import (
	"cmp"
	"fmt"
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
