package console

import (
	"cmp"
	"regexp"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/client"
)

// tagName matches MODULE/TAG, without the full stop of a sentence.
var tagName = regexp.MustCompile(`[\w.-]+/[\w./-]*\w`)

// setLabels gives a label to each tag that has a description. Tags with equal descriptions keep their names beside them.
func setLabels(declared map[physical.TagReference]declaration) {
	uses := map[string]int{}
	for _, tag := range declared {
		uses[tag.Description]++
	}
	for key, tag := range declared {
		if tag.Description == "" {
			continue
		}
		tag.Label = tag.Description
		if uses[tag.Description] > 1 {
			tag.Label += " (" + key.Tag + ")"
		}
		declared[key] = tag
	}
}

// withLabels replaces the names of a Unit's tags in a message with their labels.
func (d *dependencies) withLabels(unit, message string) string {
	return tagName.ReplaceAllStringFunc(message, func(name string) string {
		return cmp.Or(d.declarations(unit)[tagReference(name)].Label, name)
	})
}

// userLabel returns the name by which operators know a user.
func userLabel(user string) string {
	if _, name, isStation := client.StationOfUser(user); isStation {
		return "Station " + name
	}
	return user
}

// wordFor returns the word for a value of a bool, and "" for other values.
func (d declaration) wordFor(value string) string {
	switch {
	case d.Type == physical.DataTypeString:
		return ""
	case value == "false":
		return cmp.Or(d.Texts["0"], "Off")
	case value == "true":
		return cmp.Or(d.Texts["1"], "On")
	default:
		return ""
	}
}

// textsFor returns the texts of a tag with a value. A bool always has both, also if only its value shows its type.
func (d declaration) textsFor(value string) map[string]string {
	if d.Type != physical.DataTypeBool && d.wordFor(value) == "" {
		return d.Texts
	}
	return map[string]string{"0": d.wordFor("false"), "1": d.wordFor("true")}
}

// labelTags replaces the names of tags in the sentences of a Unit's page.
func (head *UnitHead) labelTags(d *dependencies) {
	label := func(text *string) { *text = d.withLabels(head.Name, *text) }
	labelSteps := func(steps []Step) {
		for i := range steps {
			label(&steps[i].Text)
		}
	}
	for _, command := range head.Commands {
		labelSteps(command.Steps)
	}
	if head.Sequence != nil {
		labelSteps(head.Sequence.Steps)
	}
	for i := range head.Interlocks {
		label(&head.Interlocks[i].Condition)
		label(&head.Interlocks[i].Allows)
	}
	label(&head.FailedStop)
	for i := range head.Blockers {
		label(&head.Blockers[i].What)
	}
	if head.Completion != nil {
		label(&head.Completion.Condition)
	}
	if safe := head.SafeState; safe != nil {
		label(&safe.Message)
		for i := range safe.When {
			label(&safe.When[i].Condition)
		}
	}
}
