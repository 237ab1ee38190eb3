package console

import (
	"context"
	"slices"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// trendTime is the time that the page shows.
const trendTime = "1h"

// Interval has the beginning of an interval in milliseconds, and the lowest, highest and last value in it.
type Interval [4]float64

// readTrends returns the last hour of some tags of a Unit, in the time of its runtime. The page then continues them with the live values.
func readTrends(ctx context.Context, t frontend.Target, unit string, tags []string) (map[string][]Interval, error) {
	trends := map[string][]Interval{}
	for some := range slices.Chunk(tags, runtimeapi.MaxPatterns) {
		read, err := t.Client.PhysicalV1alpha1().Units(t.Namespace).ListTags(ctx, unit,
			physical.TagListOptions{Since: trendTime, Tags: some})
		if err != nil {
			return nil, err
		}
		for _, tag := range read.Items {
			trend := make([]Interval, len(tag.Trend))
			for i, one := range tag.Trend {
				trend[i] = Interval{float64(one.StartedAt.UnixMilli()), one.Min, one.Max, one.Last}
			}
			trends[tag.Tag] = trend
		}
	}
	return trends, nil
}
