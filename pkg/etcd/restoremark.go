package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// lastSuffix is appended to the key of the mark to form a second key, which keeps the ID of the last processed restore.
const lastSuffix = "-last"

// Mark means that a store was restored and the controllers have not processed the restore yet.
type Mark struct {
	// ID is unique for each restore.
	ID string `json:"id"`
	// RestoredAt is the time of the restore, by the clock of the host that ran it.
	RestoredAt time.Time `json:"restoredAt"`
	// Revision is the revision of the mark. Objects with a lower revision are from before the restore.
	Revision int64 `json:"-"`
}

// Marks reads and writes the mark of a store.
type Marks struct {
	client *clientv3.Client
	key    string
}

// NewMarks returns the Marks of a store whose objects have the prefix. The key of the mark is outside the prefix.
func NewMarks(client *clientv3.Client, prefix string) *Marks {
	return &Marks{client: client, key: "/" + strings.Trim(prefix, "/") + ".restored"}
}

// Set writes the mark, replaces an existing one, and returns it with its revision.
func (m *Marks) Set(ctx context.Context, mark Mark) (Mark, error) {
	text, err := json.Marshal(mark)
	if err != nil {
		return Mark{}, err
	}
	response, err := m.client.Put(ctx, m.key, string(text))
	if err != nil {
		return Mark{}, fmt.Errorf("write the mark %s: %w", m.key, err)
	}
	mark.Revision = response.Header.Revision
	return mark, nil
}

// Read returns the mark, or nil if it does not exist.
func (m *Marks) Read(ctx context.Context) (*Mark, error) {
	response, err := m.client.Get(ctx, m.key)
	if err != nil {
		return nil, fmt.Errorf("read the mark %s: %w", m.key, err)
	}
	if len(response.Kvs) == 0 {
		return nil, nil
	}
	var mark Mark
	if err := json.Unmarshal(response.Kvs[0].Value, &mark); err != nil || mark.ID == "" {
		// An unreadable mark still means that the store was restored, so make up an ID instead of failing.
		mark = Mark{ID: fmt.Sprintf("revision-%d", response.Kvs[0].ModRevision)}
	}
	mark.Revision = response.Kvs[0].ModRevision
	return &mark, nil
}

// Remove removes this mark. If another mark has replaced it, Remove returns an error and keeps that one.
func (m *Marks) Remove(ctx context.Context, mark Mark) error {
	response, err := m.client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(m.key), "=", mark.Revision)).
		Then(clientv3.OpDelete(m.key), clientv3.OpPut(m.key+lastSuffix, mark.ID)).Commit()
	if err != nil {
		return fmt.Errorf("remove the mark %s: %w", m.key, err)
	}
	if !response.Succeeded {
		return errors.New("another mark was written meanwhile")
	}
	return nil
}

// LastID returns the ID of the last mark that was removed, or "" if the store was never restored.
func (m *Marks) LastID(ctx context.Context) (string, error) {
	response, err := m.client.Get(ctx, m.key+lastSuffix)
	if err != nil || len(response.Kvs) == 0 {
		return "", err
	}
	return string(response.Kvs[0].Value), nil
}
