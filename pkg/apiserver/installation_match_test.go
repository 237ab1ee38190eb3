package apiserver

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// TestRecognizeEveryCombination checks all combinations of store, record and pods against an independent implementation of the
// rules.
//
// Req: S-01
func TestRecognizeEveryCombination(t *testing.T) {
	const revision = 100
	count := 0
	for _, storeID := range []string{"", "a"} {
		for _, hasObjects := range []bool{false, true} {
			for _, restored := range []bool{false, true} {
				for _, recorded := range []*installationRecord{
					nil, {"a", revision}, {"a", revision + 1}, {"b", revision}, {"b", revision + 1},
				} {
					for _, labels := range [][]string{nil, {"a"}, {"b"}, {"a", "b"}} {
						for _, replace := range [][]string{nil, {"a"}, {"b"}} {
							count++
							e := evidence{
								store: etcd.Summary{
									Identity: etcd.Identity{ID: storeID}, HasObjects: hasObjects, Restored: restored, Revision: revision,
								},
								record: recorded, labels: labels, replace: replace,
							}
							got := matchStore(e)
							t.Run(fmt.Sprintf("store %q objects %v restored %v record %v pods %q replace %q",
								storeID, hasObjects, restored, recorded, labels, replace),
								func(t *testing.T) { checkRecognition(t, e, got) })
						}
					}
				}
			}
		}
	}
	assert.Equal(t, 2*2*2*5*4*3, count)
}

// Req: I-05
func TestStoreOfNewerReleaseIsRefused(t *testing.T) {
	for format, refused := range map[int]bool{0: false, etcd.Format: false, etcd.Format + 1: true} {
		got := matchStore(evidence{
			store: etcd.Summary{Identity: etcd.Identity{ID: "a", Format: format}, HasObjects: true, Revision: 1}, replace: []string{"a"},
		})
		assert.Equal(t, refused, got.refusal != "", "format %d", format)
	}
}

func checkRecognition(t *testing.T, e evidence, got storeMatch) {
	t.Helper()
	// traces are the IDs in the cluster.
	traces := map[string]bool{}
	if e.record != nil {
		traces[e.record.id] = true
	}
	for _, id := range e.labels {
		traces[id] = true
	}
	id := e.store.Identity.ID
	oldCopy := !e.store.Restored && id != "" && e.record != nil && e.record.id == id && e.record.revision > e.store.Revision
	if !oldCopy {
		delete(traces, id)
	} else {
		traces[id] = true
	}

	givenUp := true
	for other := range traces {
		givenUp = givenUp && slices.Contains(e.replace, other)
	}
	switch {
	case len(traces) == 0:
		assert.Empty(t, got.refusal)
		assert.False(t, got.replaces)
		assert.Equal(t, id, got.identity.ID)
		assert.Empty(t, got.identity.Replaced)
	case givenUp:
		want := id
		if oldCopy {
			want = ""
		}
		assert.Empty(t, got.refusal)
		assert.True(t, got.replaces)
		assert.Equal(t, want, got.identity.ID)
		assert.Len(t, got.identity.Replaced, len(traces))
	default:
		require.NotEmpty(t, got.refusal, traces)
		require.Empty(t, got.identity.ID)
		require.False(t, got.replaces)
		_, flag, _ := strings.Cut(got.refusal, "--replace-installation=")
		for other := range traces {
			assert.Contains(t, strings.Split(flag, ","), other, "the message does not offer to replace %s: %s", other, got.refusal)
		}
		assert.Contains(t, got.refusal, "Mount the right volume, restore a snapshot, or ", "the message has no solution")
		// The flag in the message must work, and only once.
		e.replace = strings.Split(flag, ",")
		next := matchStore(e)
		require.Empty(t, next.refusal, "the offered flag is refused")
		require.True(t, next.replaces, "the offered flag is refused")
		next.identity.ID = cmp.Or(next.identity.ID, "new")
		lost := evidence{record: &installationRecord{next.identity.ID, 5}, labels: []string{next.identity.ID}, replace: e.replace}
		assert.NotEmpty(t, matchStore(lost).refusal, "the flag works a second time")
	}
}

// Req: S-01
func TestRefusalNamesCauseAndSolutions(t *testing.T) {
	for _, tc := range []struct {
		name     string
		evidence evidence
	}{
		{"lost store", evidence{record: &installationRecord{"b", 9}}},
		{"wrong flag", evidence{record: &installationRecord{"b", 9}, replace: []string{"c"}}},
		{"another store", evidence{store: etcd.Summary{Identity: etcd.Identity{ID: "a"}, HasObjects: true}, labels: []string{"b"}}},
		{"older copy", evidence{
			store: etcd.Summary{Identity: etcd.Identity{ID: "a"}, HasObjects: true, Revision: 5}, record: &installationRecord{"a", 9},
		}},
		{"store without an id", evidence{store: etcd.Summary{HasObjects: true}, record: &installationRecord{"b", 9}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			golden.Record(t, matchStore(tc.evidence).refusal)
		})
	}
}

// If a server ends while it replaces an installation, it continues at its next start without the flag.
//
// Req: S-01
func TestInterruptedReplacementContinues(t *testing.T) {
	got := matchStore(evidence{
		store:  etcd.Summary{Identity: etcd.Identity{ID: "new", Replaced: []string{"old"}}, Revision: 3},
		record: &installationRecord{"old", 1000}, labels: []string{"old", "new"},
	})
	assert.Empty(t, got.refusal)
	assert.False(t, got.replaces)
	assert.Equal(t, "new", got.identity.ID)
}
