package view

import (
	"slices"

	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
)

// absence returns the sentence for an object or a list that a page lacks. It returns the sentence none only if that is known to be true.
// plural names the kind.
func absence(s *snapshot.Site, resource, plural, none string) string {
	unknown := "The " + plural + " of " + s.Namespace + " are not known."
	switch {
	case s.Knows(resource):
		return none
	case slices.Contains(s.Denied, resource):
		return unknown + " You do not have permission to list them."
	default:
		return unknown
	}
}
