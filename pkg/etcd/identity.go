package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Format is the format of the store. Raise it if the previous release would lose or misread what this one writes. The previous release then
// refuses the store, and changes nothing.
const Format = 3

// Identity identifies the installation to which a store belongs.
type Identity struct {
	// ID is random. It is empty until the store is recognized for the first time.
	ID string `json:"id"`
	// Replaced contains the ids of installations that this one has replaced. Their pods now belong to this one.
	Replaced []string `json:"replaced,omitempty"`
	// Format is the format of the newest release that has used the store.
	Format int `json:"format,omitempty"`
}

// Summary describes a store at one revision.
type Summary struct {
	Identity Identity
	// HasObjects is false for a new store.
	HasObjects bool
	// Restored is true from a restore until the controllers have processed it.
	Restored bool
	// Revision is the revision of the last SetIdentity, or 0. It serves to recognize an old copy of the store. The revision of the whole
	// store cannot do that: compaction raises it even while no server uses the store, so an old copy would catch up.
	Revision int64
}

// ErrIdentityChanged is returned by SetIdentity if another server has written the identity first.
var ErrIdentityChanged = errors.New("another server has written the identity of the store: read it again")

// Identities reads and writes the identity of a store. Its key is outside the prefix of the objects.
type Identities struct {
	client *clientv3.Client
	// key is the key of the identity, marked that of the mark of a restore, and objects the prefix of all objects.
	key, marked, objects string
}

// NewIdentities returns the Identities of a store whose objects have the prefix.
func NewIdentities(client *clientv3.Client, prefix string) *Identities {
	prefix = "/" + strings.Trim(prefix, "/")
	return &Identities{client: client, key: prefix + ".installation", marked: NewMarks(client, prefix).key, objects: prefix + "/"}
}

// Summary reads the store in one transaction.
func (i *Identities) Summary(ctx context.Context) (Summary, error) {
	response, err := i.client.Txn(ctx).Then(
		clientv3.OpGet(i.key),
		clientv3.OpGet(i.marked, clientv3.WithKeysOnly()),
		clientv3.OpGet(i.objects, clientv3.WithPrefix(), clientv3.WithKeysOnly(), clientv3.WithLimit(1)),
	).Commit()
	if err != nil {
		return Summary{}, fmt.Errorf("read the identity of the store: %w", err)
	}
	const identityRead, markRead, objectsRead = 0, 1, 2
	exists := func(read int) bool { return len(response.Responses[read].GetResponseRange().Kvs) > 0 }
	summary := Summary{Restored: exists(markRead), HasObjects: exists(objectsRead)}
	if exists(identityRead) {
		stored := response.Responses[identityRead].GetResponseRange().Kvs[0]
		summary.Revision = stored.ModRevision
		if err := json.Unmarshal(stored.Value, &summary.Identity); err != nil {
			return Summary{}, fmt.Errorf("key %s of the store: %w", i.key, err)
		}
	}
	return summary, nil
}

// SetIdentity writes the identity, and the mark of a restore if it is not nil, and returns the revision. It returns
// ErrIdentityChanged if the identity was written after seen was read. It sets the format.
func (i *Identities) SetIdentity(ctx context.Context, seen Summary, identity Identity, mark *Mark) (int64, error) {
	identity.Format = Format
	text, err := json.Marshal(identity)
	if err != nil {
		return 0, err
	}
	writes := []clientv3.Op{clientv3.OpPut(i.key, string(text))}
	if mark != nil {
		text, err := json.Marshal(mark)
		if err != nil {
			return 0, err
		}
		writes = append(writes, clientv3.OpPut(i.marked, string(text)))
	}
	response, err := i.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(i.key), "=", seen.Revision)).Then(writes...).Commit()
	if err != nil {
		return 0, fmt.Errorf("write the identity of the store: %w", err)
	}
	if !response.Succeeded {
		return 0, ErrIdentityChanged
	}
	return response.Header.Revision, nil
}
