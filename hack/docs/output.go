package docs

import (
	"regexp"
	"strings"
)

// MissingLine returns the first line of the documented output that the real output lacks, or "". Spaces, dates, times, durations and
// numbers with a decimal point may differ. "…" stands for any text in a line.
func (b Block) MissingLine(output string) string {
	varying := regexp.MustCompile(`\b\d{4}-\d\d-\d\d(T\S+Z)?|\b\d\d(:\d\d)+|\b(\d+(ms|[smhd]))+\b|\b\d+\\\.\d+`)
	for line := range strings.Lines(b.Output) {
		words := strings.Fields(regexp.QuoteMeta(line))
		for i, word := range words {
			words[i] = strings.ReplaceAll(varying.ReplaceAllString(word, `\d\S*`), "…", ".*")
		}
		if len(words) > 0 && !regexp.MustCompile(`(^|\s)`+strings.Join(words, `\s+`)+`($|\s)`).MatchString(output) {
			return strings.TrimSpace(line)
		}
	}
	return ""
}
