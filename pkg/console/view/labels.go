package view

import (
	"cmp"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/stationname"
)

// userLabel returns the name by which operators know a user.
func userLabel(user string) string {
	if _, name, isStation := stationname.OfUser(user); isStation {
		return "Station " + name
	}
	return user
}

// wordFor returns the word for a value of a bool, and "" for other values.
func wordFor(d snapshot.Declaration, value string) string {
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

// textsFor returns the display text for each value of a tag. A bool always gets texts for "0" and "1", by default "Off" and "On". A tag
// that is not a string also counts as a bool if its current value is "true" or "false".
func textsFor(d snapshot.Declaration, value string) map[string]string {
	if d.Type != physical.DataTypeBool && wordFor(d, value) == "" {
		return d.Texts
	}
	return map[string]string{"0": wordFor(d, "false"), "1": wordFor(d, "true")}
}
