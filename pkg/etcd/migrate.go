package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

const (
	// migratePage is the number of keys that Migrate reads at a time.
	migratePage = 500
	// migrateWriters is the number of keys that Migrate writes at the same time.
	migrateWriters = 64
	// maxMissing is the most revisions by which Migrate raises the target. Each takes one write, at some 10,000 writes per second.
	maxMissing = 5_000_000
	// raiseStep is the number of revisions between two compactions.
	raiseStep = 100_000
)

// Migrated is the result of Migrate.
type Migrated struct {
	Keys  int64
	Bytes int64
}

// Migrate copies the store of a stopped server to another etcd, the target. The prefix must stay the same, because encrypted objects are
// bound to their keys. The steps are:
//
//  1. Raise the revision of the target above that of the source. Clients that have seen revision 5,000 of the source would otherwise
//     ignore an object with revision 10 of the target as outdated.
//  2. Copy the objects, and count them in the target.
//  3. Copy the identity, the key with the id of the installation. No server accepts the target without this key, so an interrupted
//     migration does no harm and can be repeated.
func Migrate(ctx context.Context, from, to *clientv3.Client, prefix string) (Migrated, error) {
	source, err := NewIdentities(from, prefix).Summary(ctx)
	if err != nil {
		return Migrated{}, err
	}
	switch {
	case source.Identity.ID == "":
		return Migrated{}, errors.New("no server has used the store yet: there is nothing to migrate")
	case source.Restored:
		return Migrated{}, errors.New(
			"the store was restored, and no server has processed that yet: start the server once before you migrate")
	}
	identities := NewIdentities(to, prefix)
	// During the migration, this key in the target has the id of the source. It allows a second attempt to recognize the objects of the
	// first attempt, and to delete them.
	progressKey := "/" + strings.Trim(prefix, "/") + ".migrating"
	if err := prepareTarget(ctx, to, identities, progressKey, source.Identity.ID); err != nil {
		return Migrated{}, err
	}
	if err := raiseRevision(ctx, from, to, progressKey, source.Identity.ID); err != nil {
		return Migrated{}, err
	}
	migrated, err := copyKeys(ctx, from, to, identities.objects)
	if err != nil {
		return Migrated{}, err
	}
	if err := verifyCount(ctx, to, identities.objects, migrated.Keys); err != nil {
		return Migrated{}, err
	}

	text, err := json.Marshal(source.Identity)
	if err != nil {
		return Migrated{}, err
	}
	if _, err := to.Txn(ctx).Then(clientv3.OpPut(identities.key, string(text)), clientv3.OpDelete(progressKey)).Commit(); err != nil {
		return Migrated{}, fmt.Errorf("write the identity of the store: %w", err)
	}
	return migrated, nil
}

// prepareTarget makes sure that the target contains no other store. It deletes the keys of an interrupted migration of the same store.
func prepareTarget(ctx context.Context, to *clientv3.Client, identities *Identities, progressKey, id string) error {
	target, err := identities.Summary(ctx)
	if err != nil {
		return err
	}
	earlier, err := to.Get(ctx, progressKey)
	if err != nil {
		return fmt.Errorf("read %s: %w", progressKey, err)
	}
	interrupted := len(earlier.Kvs) > 0 && string(earlier.Kvs[0].Value) == id
	hasStore := target.HasObjects || target.Identity.ID != ""
	occupied := hasStore || len(earlier.Kvs) > 0
	if occupied && !interrupted {
		return fmt.Errorf("the etcd already has a store under %s: use another etcd, or delete these keys and %s, %s",
			identities.objects, identities.key, progressKey)
	}
	_, err = to.Txn(ctx).Then(clientv3.OpPut(progressKey, id), clientv3.OpDelete(identities.objects, clientv3.WithPrefix())).Commit()
	if err != nil {
		return fmt.Errorf("write to the new etcd: %w", err)
	}
	return nil
}

// raiseRevision raises the revision of the target above that of the source. A running etcd cannot set its revision, but each write adds
// one. So it writes the same key repeatedly. The reads only serve to get the current revisions from their headers.
func raiseRevision(ctx context.Context, from, to *clientv3.Client, key, value string) error {
	source, err := from.Get(ctx, key, clientv3.WithCountOnly())
	if err != nil {
		return fmt.Errorf("read the revision of the store: %w", err)
	}
	for {
		target, err := to.Get(ctx, key, clientv3.WithCountOnly())
		if err != nil {
			return fmt.Errorf("read the revision of the new etcd: %w", err)
		}
		missing := source.Header.Revision + 1 - target.Header.Revision
		switch {
		case missing <= 0:
			return nil
		case missing > maxMissing:
			return fmt.Errorf("the store is at revision %d, and the new etcd at %d, which is too low for its clients: "+
				"create the new etcd from a snapshot of the store",
				source.Header.Revision, target.Header.Revision)
		}
		writers, writing := errgroup.WithContext(ctx)
		writers.SetLimit(migrateWriters)
		for range min(missing, raiseStep) {
			writers.Go(func() error { _, err := to.Put(writing, key, value); return err })
		}
		if err := writers.Wait(); err != nil {
			return fmt.Errorf("raise the revision of the new etcd: %w", err)
		}
		// Discard the history of the earlier rounds, so that these writes do not fill the target.
		if _, err := to.Compact(ctx, target.Header.Revision); err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
			return fmt.Errorf("compact the new etcd: %w", err)
		}
	}
}

// copyKeys copies all keys with a prefix as of one revision.
func copyKeys(ctx context.Context, from, to *clientv3.Client, prefix string) (Migrated, error) {
	var migrated Migrated
	writers, ctx := errgroup.WithContext(ctx)
	writers.SetLimit(migrateWriters)
	next := prefix
	// Revision 0 reads the newest state. Each further page uses the revision of the first page.
	revision := int64(0)
	for more := true; more && ctx.Err() == nil; {
		page, err := from.Get(ctx, next, clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix)), clientv3.WithLimit(migratePage),
			clientv3.WithRev(revision))
		if err != nil {
			return migrated, errors.Join(fmt.Errorf("read the store: %w", err), writers.Wait())
		}
		for _, kv := range page.Kvs {
			migrated.Keys++
			migrated.Bytes += int64(len(kv.Key) + len(kv.Value))
			writers.Go(func() error {
				if _, err := to.Put(ctx, string(kv.Key), string(kv.Value)); err != nil {
					return fmt.Errorf("write %s to the new etcd: %w", kv.Key, err)
				}
				return nil
			})
			next = string(kv.Key) + "\x00" // The smallest key after this one.
		}
		more = page.More
		// A header has the newest revision of the store, even if the request asked for an older one.
		if revision == 0 {
			revision = page.Header.Revision
		}
	}
	return migrated, writers.Wait()
}

func verifyCount(ctx context.Context, to *clientv3.Client, prefix string, want int64) error {
	response, err := to.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return fmt.Errorf("count the keys in the new etcd: %w", err)
	}
	if response.Count != want {
		return fmt.Errorf("the new etcd has %d keys, want %d: another client writes to it. Stop it and repeat the migration",
			response.Count, want)
	}
	return nil
}
