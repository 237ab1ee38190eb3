package apiserver

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/etcd"
)

// Req
func TestControllersWaitForRestoreProcessing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		assert.True(t, retryUntilDone(t.Context(), func(context.Context) error {
			if tries++; tries < 5 {
				return errors.New("no response")
			}
			return nil
		}, clock.RealClock{}), tries)
		assert.Equal(t, 5, tries)

		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		assert.False(t, retryUntilDone(ctx, func(context.Context) error { return errors.New("no response") }, clock.RealClock{}),
			"have done, want not done without a success")
	})
}

type oneMark struct {
	mark    *etcd.Mark
	records []*physical.JournalRecord
}

func (m *oneMark) Record(records ...*physical.JournalRecord) {
	m.records = append(m.records, records...)
}

func (m *oneMark) Read(context.Context) (*etcd.Mark, error) { return m.mark, nil }

func (m *oneMark) Remove(_ context.Context, mark etcd.Mark) error {
	if *m.mark != mark {
		return errors.New("another one")
	}
	m.mark = nil
	return nil
}

// Req: A-02
func TestRestoreMarksAreConverted(t *testing.T) {
	stored := &oneMark{mark: &etcd.Mark{ID: "a", RestoredAt: time.Unix(1, 0), Revision: 7}}
	marks := restoreMarks{stored, stored}
	mark, err := marks.Read(t.Context())
	require.NoError(t, err)
	require.Equal(t, "a", mark.ID)
	require.EqualValues(t, 7, mark.Revision)
	require.True(t, mark.RestoredAt.Equal(time.Unix(1, 0)), mark)
	require.NoError(t, marks.Remove(t.Context(), *mark))
	assert.Nil(t, stored.mark)
	require.Len(t, stored.records, 1)
	assert.Equal(t, "a", stored.records[0].CorrelationID)
	mark, err = marks.Read(t.Context())
	require.NoError(t, err)
	assert.Nil(t, mark)
}
