package plantconfig

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// The field status.writes of a Unit records the values that were written to its tags. This file keeps that list small.

// These limits apply to finished writes. They leave space in the status and in the desired state to record a hold of the Unit.
const (
	maxKeptWrites     = 256
	maxKeptValueBytes = 32 << 10
)

// KeptWrites returns the writes that status.writes keeps: those in progress, and for each tag the last one that was not refused.
// Above its limits, it drops the oldest finished ones. Both lists have the newest write first.
func KeptWrites(writes []v1alpha1.TagWriteRecord) []v1alpha1.TagWriteRecord {
	// capacity is how many finished writes still fit. Writes in progress are always kept, so they count first.
	capacity := maxKeptWrites
	for _, write := range writes {
		if write.Outcome == v1alpha1.WritePending {
			capacity--
		}
	}
	var kept []v1alpha1.TagWriteRecord
	seen := map[string]bool{}
	size := 0
	for _, write := range writes {
		if write.Outcome != v1alpha1.WritePending {
			if write.Outcome == v1alpha1.WriteRefused || seen[write.Tag] {
				continue
			}
			seen[write.Tag] = true
			size += len(write.Value)
			capacity--
			if capacity < 0 || size > maxKeptValueBytes {
				continue
			}
		}
		kept = append(kept, write)
	}
	return kept
}

// WritesIncomplete reports whether status.writes may lack the last written value of a tag: a write is not Done, or KeptWrites may have
// dropped writes. The status does not record a drop, so every list that is more than half full counts. A list that has dropped writes
// never gets shorter than that, because few writes are in progress at a time.
func WritesIncomplete(writes []v1alpha1.TagWriteRecord) bool {
	size := 0
	for _, write := range writes {
		if write.Outcome != v1alpha1.WriteDone {
			return true
		}
		size += len(write.Value)
	}
	return len(writes) > maxKeptWrites/2 || size > maxKeptValueBytes/2
}
