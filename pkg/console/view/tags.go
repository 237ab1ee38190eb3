package view

import (
	"cmp"
	"maps"
	"slices"

	"github.com/siderolabs/gen/xslices"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// TagValue is a value for the page.
type TagValue struct {
	// Name is MODULE/TAG.
	Name    string `json:"name"`
	Value   string `json:"value"`
	Text    string `json:"text,omitempty"`
	Unit    string `json:"unit,omitempty"`
	Quality string `json:"quality,omitempty"`
	// Problem is a short sentence about a value that is not Good, or implausible. Status and Message are its details. At is the time of
	// the value.
	Problem string   `json:"problem,omitempty"`
	Status  string   `json:"status,omitempty"`
	Message string   `json:"message,omitempty"`
	At      int64    `json:"at,omitempty"`
	Low     *float64 `json:"low,omitempty"`
	High    *float64 `json:"high,omitempty"`
	// Lost is true if the problem is that of the whole device.
	Lost bool `json:"lost,omitempty"`
	// Limits are those of the tag's interlocks and of its alarm, the most severe first.
	Limits []Limit `json:"limits,omitempty"`
	// Alarm is the priority of the tag's alarm if it is active.
	Alarm int `json:"alarm,omitempty"`
	// Outside names the limit that the value is beyond. If Tripped is true, it names a tripped interlock of the tag.
	Outside string `json:"outside,omitempty"`
	Tripped bool   `json:"tripped,omitempty"`
	// Unsafe is true if the value is Good, and contradicts the stop of its Unit.
	Unsafe bool `json:"unsafe,omitempty"`
	// Role is empty for a read-only tag. Pulse is true for a Command with a pulse.
	Role      physical.TagRole  `json:"role,omitempty"`
	Pulse     bool              `json:"pulse,omitempty"`
	SafeValue *string           `json:"safeValue,omitempty"`
	Type      physical.DataType `json:"type,omitempty"`
	Texts     map[string]string `json:"texts,omitempty"`
	// Description is that of the tag, and Module that of its ControlModule.
	Description string `json:"description,omitempty"`
	Module      string `json:"module,omitempty"`
	// Label names the tag among all tags of its Unit. It is empty without a description.
	Label string `json:"label,omitempty"`

	device      string
	implausible bool
}

func valueOf(tag *physical.TagValue, declared snapshot.Declaration) TagValue {
	v := TagValue{
		Name: tag.Tag,
		Text: tag.Text,
		Unit: tag.EngineeringUnit,
		Low:  declared.Low,
		High: declared.High,
		Type: declared.Type,

		Description: declared.Description,
		Label:       declared.Label,
		device:      declared.IOModule,
	}
	if tag.Value != nil {
		v.Value = *tag.Value
		v.Text = cmp.Or(v.Text, wordFor(declared, v.Value))
	}
	if tag.Implausible {
		v.Problem = "The value is far outside its range. Check the sensor and its wiring."
		v.Message = tag.Message
		v.implausible = true
	}
	// Leave these fields empty for a Good value. The page does not show its timestamp, which would cause an update after each read.
	if tag.Quality != physical.QualityGood {
		v.Quality = string(tag.Quality)
		v.Problem = qualityProblem(tag.Quality, tag.Status, tag.Reason)
		v.Lost = tag.Reason != ""
		v.Status = tag.Status
		v.Message = tag.Message
		if tag.SourceTimestamp != nil {
			v.At = tag.SourceTimestamp.UnixMilli()
		}
	}
	return v
}

// keyValuesOf returns the values on the tile of a Unit: those of spec.keyValues, or else the tags with the best KeyRank.
func keyValuesOf(
	unit *physical.Unit, tags map[physical.TagReference]physical.TagValue, declared map[physical.TagReference]snapshot.Declaration,
) []TagValue {
	if len(tags) == 0 {
		return nil // The runtime has not reported yet.
	}
	keys := xslices.Map(unit.Spec.KeyValues, tagReference)
	if len(keys) == 0 {
		keys = slices.SortedFunc(maps.Keys(tags), func(x, y physical.TagReference) int {
			byRank := cmp.Compare(snapshot.KeyRank(tags[x], declared[x]), snapshot.KeyRank(tags[y], declared[y]))
			return cmp.Or(byRank, frontend.CompareTags(x, y))
		})
	}
	var out []TagValue
	for _, key := range keys[:min(len(keys), snapshot.KeyValues)] {
		tag, known := tags[key]
		if known {
			out = append(out, valueOf(&tag, declared[key]))
		} else {
			out = append(out, TagValue{
				Name: key.Tag, Quality: string(physical.QualityBad), Problem: "The Unit has no such tag.",
			})
		}
	}
	return out
}

// tagReference returns the key for MODULE/TAG.
func tagReference(name string) physical.TagReference {
	return physical.TagReference{Tag: name}
}

// tagRows returns the tags of a Unit, sorted by name. It leaves out tags that the runtime has not reported yet.
func tagRows(tags map[physical.TagReference]physical.TagValue, declared map[physical.TagReference]snapshot.Declaration) []TagValue {
	keys := slices.SortedFunc(maps.Keys(tags), frontend.CompareTags)
	rows := make([]TagValue, len(keys))
	for i, key := range keys {
		tag := tags[key]
		rows[i] = valueOf(&tag, declared[key])
		rows[i].Texts = textsFor(declared[key], rows[i].Value)
		rows[i].Role = declared[key].Role
		rows[i].Pulse = declared[key].Pulse
		rows[i].SafeValue = declared[key].SafeValue
		rows[i].Module = declared[key].ModuleDescription
	}
	return rows
}
