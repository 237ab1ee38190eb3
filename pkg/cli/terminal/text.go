package terminal

import (
	"regexp"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// namesWidth leaves space for the rest of a result's line.
const namesWidth = 70

// Names joins as many names as fit into a result's line, and counts the others.
func Names(names []string) string {
	count := 1
	for count < len(names) && TextWidth(shortlist.Join(names[:count+1], count+1)) <= namesWidth {
		count++
	}
	return frontend.Clean(shortlist.Join(names, count))
}

// Age returns the time from then to now as kubectl shows it, such as "5m", or "unknown".
func Age(now time.Time, then metav1.Time) string {
	if then.IsZero() {
		return "unknown"
	}
	return duration.HumanDuration(now.Sub(then.Time))
}

// TimeFormat is the format of times in log lines.
const TimeFormat = "2006-01-02T15:04:05.000Z"

// Since returns the time since at, or "" if at is not set.
func Since(now time.Time, at *metav1.Time) string {
	if at == nil || at.IsZero() {
		return ""
	}
	return Age(now, *at)
}

// plainShellWord matches a text that needs no quotes in a shell.
var plainShellWord = regexp.MustCompile(`^[\w./][\w./:,=-]*$`)

// QuoteForShell returns a text as one argument of a command that users can copy. It adds quotes only if they are needed.
func QuoteForShell(text string) string {
	if plainShellWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(frontend.Clean(text), "'", `'\''`) + "'"
}
