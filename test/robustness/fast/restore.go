package fast

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/controllers/restored"
)

// backup has a snapshot of the store, and the mark that its restore leaves. It implements restored.Marks.
type backup struct {
	revisions []revision
	mark      *restored.Mark
}

func (b *backup) Read(context.Context) (*restored.Mark, error) { return b.mark, nil }

func (b *backup) Remove(context.Context, restored.Mark) error {
	b.mark = nil
	return nil
}

// restore replaces all objects by those of the backup, and starts the server. Revisions keep growing, as after a real restore.
func (c *Cluster) restore() {
	lost, _ := c.store.snapshot()
	for _, stored := range lost {
		stored.event = watch.Deleted
		c.store.commit(stored, stored.number)
	}
	for _, stored := range c.backup.revisions {
		stored.event = watch.Added
		c.store.commit(stored, 0)
	}
	_, number := c.store.snapshot()
	c.backup.mark = &restored.Mark{ID: c.ids.next(), RestoredAt: time.Now(), Revision: int64(number)}
	c.startServer()
}

func (s *server) processRestore() {
	c := s.cluster
	options := restored.Options{
		Client: s.client, Marks: &c.backup, Recorder: &record.FakeRecorder{}, Clock: clock.RealClock{}, NewID: c.ids.next,
	}
	check(restored.New(options).Process(s.ctx))
}
