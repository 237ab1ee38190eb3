package console

import (
	"cmp"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// setLabels gives a label to each tag that has a description. Tags with equal descriptions keep their names beside them.
// A description can be any text, so sentences use the names of tags, and never their labels.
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

// userLabel returns the name by which operators know a user.
func userLabel(user string) string {
	if _, name, isStation := frontend.StationOfUser(user); isStation {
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
