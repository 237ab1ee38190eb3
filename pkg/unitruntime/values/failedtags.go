package values

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// unreadableAfter is how long the reads of a tag must fail until the status names it.
const unreadableAfter = 5 * time.Second

// failedTags summarizes the tags of a group that had no value in the last response. The Unit's status names the first, and counts the rest.
type failedTags struct {
	first runtimeapi.TagKey
	count int
	// since and until are the first and the last response with this result.
	since, until time.Time
}

func (f *failedTags) record(tags []*config.Tag, samples []driver.Sample, at time.Time) {
	next := failedTags{since: at, until: at}
	for i, t := range tags {
		if succeeded(samples[i]) {
			continue
		}
		if next.count == 0 {
			next.first = t.TagKey
		}
		next.count++
	}
	if next.first == f.first && next.count == f.count {
		next.since = f.since
	}
	*f = next
}

// unreadableTags names the tags whose reads keep failing, or returns "". Short failures would change the Unit's status too often.
func unreadableTags(groups []*group) string {
	var first string
	var count int
	for _, g := range groups {
		f := g.failedTags
		if f.count == 0 || f.until.Sub(f.since) < unreadableAfter {
			continue
		}
		if name := f.first.Path(); first == "" || name < first {
			first = name
		}
		count += f.count
	}
	return shortlist.AndMore(first, count-1)
}
