package apiserver

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/etcd"
)

// This file decides whether the server may use its store. Each installation of fieldplane has a random id. The store contains this id. The
// host cluster has it too: in a ConfigMap, called the record, and in the labels of the pods that the server has created. The record also
// has a recent revision of the store, so that an old copy of the right store can be detected.

// installationRecord is the content of the ConfigMap InstallationRecord.
type installationRecord struct {
	id string
	// revision is a revision that the store had reached.
	revision int64
}

// evidence is the input of matchStore: the identities in the store and in the host cluster.
type evidence struct {
	store etcd.Summary
	// record is nil if it does not exist.
	record *installationRecord
	// labels are the installation ids of the pods and ConfigMaps of probes and runtimes.
	labels []string
	// replace contains the ids of lost installations that the operator allows to replace.
	replace []string
}

// storeMatch is the result of matchStore. Either refusal or identity is set.
type storeMatch struct {
	// identity is the new identity of the store. If its ID is empty, the store needs a new one.
	identity etcd.Identity
	// replaces is true if this installation replaces another one now.
	replaces bool
	// refusal explains why the store does not belong to the host cluster.
	refusal string
}

// matchStore decides whether the store belongs to the host cluster.
//
//   - A new store in a cluster without traces of an installation starts a new one.
//   - A store with the same id as the cluster is the right one. If the record has a higher revision, the store is an old copy.
//   - A cluster without an id was rebuilt or lost its record. The store is accepted.
//   - In all other cases, the right store is lost or another one is mounted. The store is refused, unless
//     --replace-installation names every installation with which it conflicts.
//
// A restored store may have an older revision, but it must belong to the same installation.
//
// A store of a newer release is refused if this one would damage it.
func matchStore(e evidence) storeMatch {
	identity := e.store.Identity
	if identity.Format > etcd.Format {
		return storeMatch{
			refusal: "a newer release has used the store, and this one would damage it. " +
				"Start the newer release again, or restore a snapshot from before the upgrade",
		}
	}
	// conflicting has the installations that the host cluster knows, and that this store neither belongs to nor has replaced.
	conflicting := slices.DeleteFunc(e.installations(), func(id string) bool {
		return id == identity.ID || slices.Contains(identity.Replaced, id)
	})
	sameInstallation := e.record != nil && e.record.id == identity.ID
	behindRecord := sameInstallation && e.store.Revision < e.record.revision
	isOldCopy := behindRecord && !e.store.Restored
	if isOldCopy {
		// Treat an old copy like the store of another installation: the operator must allow it to replace its own installation.
		conflicting = append(conflicting, identity.ID)
	}
	if len(conflicting) == 0 {
		return storeMatch{identity: identity}
	}
	mayNotReplace := func(id string) bool { return !slices.Contains(e.replace, id) }
	if slices.ContainsFunc(conflicting, mayNotReplace) {
		return storeMatch{refusal: e.refusalMessage(conflicting, isOldCopy)}
	}
	if slices.Contains(conflicting, identity.ID) {
		// An old copy replaces its own installation, so it needs a new id. The empty ID makes the caller generate one.
		identity.ID = ""
	}
	identity.Replaced = slices.Concat(identity.Replaced, conflicting)
	return storeMatch{identity: identity, replaces: true}
}

// installations returns the ids of all installations in the host cluster, the recorded one first.
func (e evidence) installations() []string {
	var ids []string
	if e.record != nil {
		ids = append(ids, e.record.id)
	}
	for _, id := range slices.Sorted(slices.Values(e.labels)) {
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// refusalMessage returns a message with the reason of the refusal and possible solutions.
func (e evidence) refusalMessage(conflicting []string, isOldCopy bool) string {
	names := strings.Join(conflicting, ",")
	reason := fmt.Sprintf("the store belongs to installation %s, but this cluster to installation %s", e.store.Identity.ID, names)
	switch {
	case isOldCopy:
		reason = fmt.Sprintf("the store is an old copy: it is at revision %d, and installation %s was at %d",
			e.store.Revision, e.record.id, e.record.revision)
	case !e.store.HasObjects:
		reason = fmt.Sprintf("the store is empty, but this cluster belongs to installation %s", names)
	case e.store.Identity.ID == "":
		reason = fmt.Sprintf("the store has no installation id, but this cluster belongs to installation %s", names)
	}
	// If --replace-installation is set but does not cover the conflict, show its value too.
	if len(e.replace) > 0 {
		reason += fmt.Sprintf(" (not %s)", strings.Join(e.replace, ","))
	}
	return reason + ". Mount the right volume, restore a snapshot, or replace that installation with --replace-installation=" + names
}
