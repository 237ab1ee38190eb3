package channellist

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"k8s.io/apimachinery/pkg/api/operation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// This file checks the channels after their cells were read: for shifted cells, repeated names, shared registers, and the rules of the
// server.

// commonWidth returns the most frequent number of cells in a line. Of two equally frequent numbers, it returns the smaller one.
func commonWidth(rows []record) int {
	lines := map[int]int{}
	for _, row := range rows {
		lines[len(row.cells)]++
	}
	common := 0
	for _, width := range slices.Sorted(maps.Keys(lines)) {
		if lines[width] > lines[common] {
			common = width
		}
	}
	return common
}

// checkWidth asks about a line with too many cells. A separator in a text without quotes moves the next cells to other columns.
// That cannot happen in an xlsx workbook. e.width is the usual number of cells in the list.
func (e *entry) checkWidth() {
	mayBeShifted := !e.workbook && len(e.row.cells) > e.width
	if mayBeShifted && !slices.Contains(e.accepted, "shifts") {
		e.ask("has too many cells, so some may be in the wrong column. Correct them with --set, then accept the line",
			"accept", "<shifts>", e.row.line)
	}
}

// makeNamesUnique adds "-2", "-3" and so on to repeated names. It also asks about a line whose ScaleFrom refers to a repeated name, because
// that reference is ambiguous.
func (p *parser) makeNamesUnique() {
	uses := map[string]int{}
	for _, e := range p.entries {
		uses[e.channel.Name]++
	}
	// lastSuffix has the highest number given to each name so far. The first line with a name counts as 1, and keeps the name.
	lastSuffix := map[string]int{}
	for _, e := range p.entries {
		if uses[e.channel.ScaleFrom] > 1 {
			e.askLine(columnScaleFrom, fmt.Sprintf("takes its scale from %q, but several lines have that name", e.channel.ScaleFrom))
		}
		name := e.channel.Name
		if lastSuffix[name] == 0 {
			lastSuffix[name] = 1
			continue
		}
		// Count up until the name is free, because the list itself may already have a name such as "power-2".
		for uses[e.channel.Name] > 0 {
			lastSuffix[name]++
			e.channel.Name = fmt.Sprintf("%s-%d", name, lastSuffix[name])
		}
		uses[e.channel.Name]++
		p.noteLine(e.row.line, "Repeated names have a suffix")
	}
}

// checkOverlaps asks about values that share a register. The cause is often a wrong type or table, or a missing bit.
func (p *parser) checkOverlaps() {
	if slices.Contains(p.accepted, "overlaps") || p.hasUnclearColumn() {
		return
	}
	entries := slices.DeleteFunc(slices.Clone(p.entries), func(e *entry) bool { return e.awaitsAnswer || e.location.table == "" })
	slices.SortStableFunc(entries, func(a, b *entry) int { return a.location.offset - b.location.offset })
	// Compare only values with the same table and part, because different bits of one register do not overlap.
	type space struct{ table, part string }
	// furthest has the value that reaches furthest so far. The entries are sorted, so one that starts before its end overlaps it.
	furthest := map[space]*entry{}
	end := func(e *entry) int { return e.location.offset + e.registers }
	for _, e := range entries {
		key := space{e.location.table, e.location.part}
		previous := furthest[key]
		if previous != nil && e.location.offset < end(previous) {
			p.ask(fmt.Sprintf("shares %s with line %d. Check type, table and bit", e.channel.Address, previous.row.line),
				"accept", "<overlaps>", e.row.line)
		}
		if previous == nil || end(e) > end(previous) {
			furthest[key] = e
		}
	}
}

var (
	errNoChannels = errors.New("the list has no channels: it needs lines with a name and an address")
	// channelField matches the path of a validation error, such as spec.channels[3].dataType. Its groups are index and field.
	channelField = regexp.MustCompile(`^spec\.channels\[([0-9]+)\]\.?([A-Za-z]*)`)
	// meaningOfField maps a field of the API to its column, where their names differ. An error about a whole channel has the field "".
	meaningOfField = map[string]meaning{"": columnName, "dataType": columnType, "scaling": columnFactor, "count": columnElements}
)

// validate collects the channels, and checks them with the rules of the server.
func (p *parser) validate() error {
	for _, e := range p.entries {
		p.list.Channels = append(p.list.Channels, e.channel)
	}
	if len(p.entries) == 0 && len(p.list.Questions) == 0 {
		return errNoChannels
	}
	profile := &v1alpha1.DeviceProfile{
		ObjectMeta: metav1.ObjectMeta{Name: "list"}, Spec: v1alpha1.DeviceProfileSpec{Protocol: p.Protocol, Channels: p.list.Channels},
	}
	if p.list.Addressing != "" {
		profile.Spec.Modbus = &v1alpha1.ModbusSettings{Addressing: p.list.Addressing}
	}
	// The server has generated and hand-written rules. The nil arguments are the parent path and the old object, which a creation lacks.
	errs := v1alpha1.Validate_DeviceProfile(context.Background(), operation.Operation{Type: operation.Create}, nil, profile, nil)
	for _, err := range append(errs, physicalrules.ValidateDeviceProfile(profile)...) {
		detail := cmp.Or(err.Detail, err.Type.String())
		if at := channelField.FindStringSubmatch(err.Field); at != nil {
			index, field := atoi(at[1]), at[2]
			p.entries[index].askField(field, detail)
		} else if len(p.entries) > 0 {
			// The error is about the whole list, for example too many channels.
			p.ask(fmt.Sprintf("The list has %d channels, and %s %s. Skip those that you do not need, such as the lines 2000-",
				len(p.entries), err.Field, detail), "skip-lines", "<LINES>")
		}
	}
	return nil
}

// askField turns a validation error into a question about the cell from which the invalid field comes. It skips a line that already has an
// open question, because the missing answer may be the cause of the error.
func (e *entry) askField(field, detail string) {
	if e.awaitsAnswer {
		return
	}
	m := cmp.Or(meaningOfField[field], meaning(field))
	// If the cell for m is empty, the field came from another column: texts can be in the column of the range or the unit, and a range in
	// those of minimum and maximum. Move m on to these columns until its cell is filled.
	fallbacks := map[meaning][]meaning{
		columnTexts: {columnRange, columnUnit}, columnRange: {columnMin, columnMax}, "validRange": {columnValidLow, columnValidHigh},
	}[m]
	for _, fallback := range fallbacks {
		if e.cell(m) == "" {
			m = fallback
		}
	}
	const maxQuotedLength = 30
	e.askLine(e.variant(m), fmt.Sprintf("%s %q: %s", field, texts.ShortenRunes(e.cell(m), maxQuotedLength), detail))
}
