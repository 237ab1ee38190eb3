//go:build extended

package console

import (
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// BenchmarkLongFrames measures how long the page needs to draw a frame while the user scrolls through 1,000 Units, and through a Unit with
// 1,000 tags.
//
// Req: U-04
func BenchmarkLongFrames(b *testing.B) {
	b.ReportMetric(0, "ns/op")
	for name, output := range map[string]string{
		"units": browser.Run(b, "thousand.mjs", thousand(b).serve(b), nil),
		"tags":  showTrends(b),
	} {
		found := regexp.MustCompile(`p95 ([\d.]+) ms`).FindStringSubmatch(output)
		require.NotNil(b, found, "%s: no times in %s", name, output)
		p95, err := strconv.ParseFloat(found[1], 64)
		require.NoError(b, err)
		b.ReportMetric(p95, name+"-ms-p95(≤33)")
	}
}
