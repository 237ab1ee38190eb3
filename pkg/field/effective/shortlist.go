package effective

import "github.com/fieldplane/fieldplane/pkg/shortlist"

// ShortList joins the first three texts and counts the others.
func ShortList(texts []string, separator string) string {
	return shortlist.JoinWith(texts, 3, separator)
}
