package journal

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// Limits of a record. With them, a record has less than 48 KiB.
const (
	maxNameBytes    = 256
	maxValueBytes   = 1 << 10
	maxMessageBytes = 4 << 10
	maxChangesBytes = 32 << 10
)

// sanitize returns a copy of a record that has a UID and a time, is bounded in size, and that every database and client accepts.
func sanitize(in *v1alpha1.JournalRecord, now time.Time) *v1alpha1.JournalRecord {
	out := *in
	out.TypeMeta = metav1.TypeMeta{}
	out.ObjectMeta = metav1.ObjectMeta{Namespace: cleanText(in.Namespace, maxNameBytes), UID: cleanText(in.UID, maxValueBytes)}
	if out.UID == "" {
		out.UID = uuid.NewUUID()
	}
	out.OccurredAt = microTime(now)
	if printable(in.OccurredAt.Time) {
		out.OccurredAt = microTime(in.OccurredAt.Time)
	}
	out.Until = nil
	if in.Until != nil && printable(in.Until.Time) {
		out.Until = new(microTime(in.Until.Time))
	}
	out.Type = cleanText(in.Type, maxNameBytes)
	out.Priority = cleanText(in.Priority, maxNameBytes)
	for _, name := range []*string{&out.Action, &out.Unit, &out.RunID, &out.Outcome, &out.CorrelationID} {
		*name = cleanText(*name, maxNameBytes)
	}
	if in.Object != nil {
		out.Object = &v1alpha1.RecordObject{
			Kind: cleanText(in.Object.Kind, maxNameBytes),
			Name: cleanText(in.Object.Name, maxNameBytes),
			UID:  cleanText(in.Object.UID, maxNameBytes),
		}
	}
	out.Actor = cleanText(in.Actor, maxValueBytes)
	out.Subject = cleanText(in.Subject, maxValueBytes)
	out.Reason = cleanText(in.Reason, maxMessageBytes)
	out.Message = cleanText(in.Message, maxMessageBytes)
	out.Changes = cleanChanges(in.Changes)
	if len(out.Changes) < len(in.Changes) {
		note := fmt.Sprintf("Only the first %d of %d changes are listed.", len(out.Changes), len(in.Changes))
		out.Message = strings.TrimSpace(out.Message + " " + note)
	}
	return &out
}

// printable reports whether a time is set, and has a year that RFC 3339 allows.
func printable(t time.Time) bool { return t.UTC().Year() > 1 && t.UTC().Year() <= 9999 }

func cleanChanges(in []v1alpha1.RecordChange) []v1alpha1.RecordChange {
	// The encoding of a list adds up to 3 bytes to each item.
	const itemBytes = 3
	var out []v1alpha1.RecordChange
	size := 0
	for _, change := range in {
		change.Field = cleanText(change.Field, maxValueBytes)
		change.From = cleanText(change.From, maxValueBytes)
		change.To = cleanText(change.To, maxValueBytes)
		size += change.Size() + itemBytes
		if size > maxChangesBytes {
			break
		}
		out = append(out, change)
	}
	return out
}

// cleanText replaces NUL and invalid UTF-8, and cuts a text to a number of bytes.
func cleanText[T ~string](in T, limit int) T {
	const replacement = string(utf8.RuneError)
	text := strings.ReplaceAll(strings.ToValidUTF8(string(in), replacement), "\x00", replacement)
	return T(texts.ShortenBytes(text, limit))
}
