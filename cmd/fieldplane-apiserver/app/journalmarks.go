package app

import (
	"context"
	"encoding/json"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// journalMarks keeps the marks of the journal's writers in etcd, outside the prefix of the objects.
// A mark shows that a server process may have records in memory. If the process crashes, the next one finds the mark and records a gap.
type journalMarks struct {
	client   *clientv3.Client
	prefix   string
	restores *etcd.Marks
}

func newJournalMarks(client *clientv3.Client, objectPrefix string) journalMarks {
	return journalMarks{
		client: client, prefix: "/" + strings.Trim(objectPrefix, "/") + ".journal/", restores: etcd.NewMarks(client, objectPrefix),
	}
}

// List implements journal.Marks. It skips values that are not marks, so that they cannot keep the journal from starting.
func (m journalMarks) List(ctx context.Context) ([]journal.Mark, error) {
	restore, err := m.restores.Read(ctx)
	if err != nil {
		return nil, err
	}
	response, err := m.client.Get(ctx, m.prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	var marks []journal.Mark
	for _, stored := range response.Kvs {
		var mark journal.Mark
		if json.Unmarshal(stored.Value, &mark) == nil && m.prefix+mark.ID == string(stored.Key) {
			if mark.State == journal.MarkRunning && restore != nil && stored.ModRevision < restore.Revision {
				mark.State = journal.MarkRestored
			}
			marks = append(marks, mark)
		}
	}
	return marks, nil
}

// Put implements journal.Marks.
func (m journalMarks) Put(ctx context.Context, mark journal.Mark) error {
	text, err := json.Marshal(mark)
	if err == nil {
		_, err = m.client.Put(ctx, m.prefix+mark.ID, string(text))
	}
	return err
}

// Delete implements journal.Marks.
func (m journalMarks) Delete(ctx context.Context, id string) error {
	_, err := m.client.Delete(ctx, m.prefix+id)
	return err
}
