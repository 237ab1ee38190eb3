package apiserver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// This file compares the store with the record, a ConfigMap in the host cluster. Both contain the id of the installation, so another id
// reveals the store of another installation.
//
// An old copy of the right store has the right id. To detect it, the server writes the id to the store repeatedly, and puts the etcd
// revision of each write into the record. If the record has revision 900, and an administrator mounts a copy of the volume from revision
// 700, the server refuses that copy.

// serverPhase is the moment of a comparison.
type serverPhase int

const (
	atStart serverPhase = iota
	whileRunning
)

// compare checks that the store belongs to the host cluster, and returns a refusedError if it does not. Otherwise it updates first the
// store and then the record. Its result also decides whether the server is ready.
func (i *Installation) compare(ctx context.Context, phase serverPhase) (err error) {
	ctx, cancel := context.WithTimeout(ctx, installationTimeout)
	defer cancel()
	defer func() {
		// After the start, only a refusal of the store makes the server unready. Other errors, such as an unreachable host cluster, do
		// not.
		if phase == atStart || errors.As(err, new(refusedError)) {
			i.mu.Lock()
			defer i.mu.Unlock()
			i.problem = err
		}
	}()

	observed, configMap, err := i.readEvidence(ctx, phase)
	if err != nil {
		return err
	}
	match := matchStore(observed)
	if match.refusal != "" {
		return refusedError(match.refusal)
	}
	identity := match.identity
	if phase == whileRunning && identity.ID != i.cachedID() {
		return refusedError(fmt.Sprintf("the store belonged to installation %s, but now belongs to %q", i.cachedID(), identity.ID))
	}
	if identity.ID == "" {
		// matchStore has accepted the store as that of a new installation, which needs an id.
		identity.ID = i.NewID()
	}
	revision, err := i.updateStore(ctx, observed.store, identity, match.replaces, phase)
	if err != nil {
		return err
	}
	if err := i.writeRecord(ctx, configMap, installationRecord{identity.ID, revision}); err != nil {
		return err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.id = identity.ID
	return nil
}

// readEvidence reads what the host cluster and the store know about the installation. It also returns the ConfigMap of the record, or nil
// if that does not exist.
func (i *Installation) readEvidence(ctx context.Context, phase serverPhase) (evidence, *corev1.ConfigMap, error) {
	var observed evidence
	// Read the record before the store, because another replica may update both between the two reads. In the opposite order, the record
	// could then have the higher revision, and the right store would look like an old copy.
	configMap, err := i.Host.CoreV1().ConfigMaps(i.Namespace).Get(ctx, InstallationRecord, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		configMap = nil
	case err != nil:
		return evidence{}, nil, fmt.Errorf("read the record of the installation: %w", err)
	default:
		if observed.record, err = parseRecord(configMap); err != nil {
			return evidence{}, nil, err
		}
	}
	// Only a starting server uses two more inputs: the flag --replace-installation, and the installation ids in the labels of the pods and
	// ConfigMaps that fieldplane has created. A running server already knows its id, and accepts no other.
	if phase == atStart {
		observed.replace = i.Replace
		objects, err := i.listManagedObjects(ctx)
		if err != nil {
			return evidence{}, nil, err
		}
		for _, object := range objects {
			observed.labels = append(observed.labels, object.GetLabels()[podspec.InstallationLabel])
		}
	}
	if observed.store, err = i.Store.Summary(ctx); err != nil {
		return evidence{}, nil, err
	}
	return observed, configMap, nil
}

// updateStore writes the identity (the id of the installation, and the ids that it has replaced) to an accepted store, and returns the
// revision for the record. replaces is true if the store takes the place of a lost installation in this comparison.
func (i *Installation) updateStore(
	ctx context.Context, store etcd.Summary, identity etcd.Identity, replaces bool, phase serverPhase,
) (int64, error) {
	var restoreMark *etcd.Mark
	// An empty store has nothing that could be outdated, and a restored store already has the mark.
	needsRestoreMark := store.HasObjects && !store.Restored
	if replaces && needsRestoreMark {
		// Mark the store as restored, because its objects may be outdated like those of a snapshot. The server then first holds all
		// active Units.
		restoreMark = &etcd.Mark{ID: i.NewID(), RestoredAt: i.Clock.Now().UTC()}
	}
	identityChanges := identity.ID != store.Identity.ID || replaces
	revision, err := i.writeIdentity(ctx, store, identity, restoreMark, phase)
	if err == nil {
		if identityChanges {
			klog.InfoS("The store has a new identity", "installation", identity.ID, "replaces", identity.Replaced, "new", !store.HasObjects)
		}
		return revision, nil
	}
	if identityChanges || lostRace(err) {
		// Fail the comparison, because the record could otherwise name an identity that the store does not have.
		return 0, err
	}
	// Only the revision could not be written, for example because the store is full. It is still the right store, so continue with its
	// previous revision.
	klog.ErrorS(err, "Cannot update the revision in the record of the installation")
	return store.Revision, nil
}

// writeIdentity writes the identity and the optional restore mark to the store, and returns the revision of that write. It also writes an
// unchanged identity, because the new revision makes earlier copies of the store detectable.
//
// While the server runs, it skips the write if no API object has changed since the previous write. A copy from that time has the same
// objects, so it need not be detected.
func (i *Installation) writeIdentity(
	ctx context.Context, store etcd.Summary, identity etcd.Identity, mark *etcd.Mark, phase serverPhase,
) (int64, error) {
	objectsChanged := i.objectsChanged.Swap(false)
	if !objectsChanged && phase == whileRunning {
		return store.Revision, nil
	}
	revision, err := i.Store.SetIdentity(ctx, store, identity, mark)
	if err != nil {
		// Set the flag again, so that the next comparison repeats the write.
		i.objectsChanged.Store(true)
	}
	return revision, err
}

func parseRecord(configMap *corev1.ConfigMap) (*installationRecord, error) {
	revision, err := strconv.ParseInt(configMap.Data[recordRevision], 10, 64)
	if err != nil || configMap.Data[recordID] == "" {
		return nil, fmt.Errorf("ConfigMap %s/%s needs %s and %s: restore it, or delete it if the store is the right one",
			configMap.Namespace, configMap.Name, recordID, recordRevision)
	}
	return &installationRecord{configMap.Data[recordID], revision}, nil
}

// writeRecord writes the record. It fails if another server has written it since have was read.
func (i *Installation) writeRecord(ctx context.Context, have *corev1.ConfigMap, want installationRecord) error {
	data := map[string]string{recordID: want.id, recordRevision: strconv.FormatInt(want.revision, 10)}
	configMaps := i.Host.CoreV1().ConfigMaps(i.Namespace)
	var err error
	switch {
	case have == nil:
		_, err = configMaps.Create(ctx, &corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{
				Namespace: i.Namespace, Name: InstallationRecord, Labels: map[string]string{"app.kubernetes.io/part-of": "fieldplane"},
			},
			Data: data,
		}, metav1.CreateOptions{})
	case !maps.Equal(have.Data, data):
		updated := have.DeepCopy()
		updated.Data = data
		_, err = configMaps.Update(ctx, updated, metav1.UpdateOptions{})
	}
	if err != nil {
		return fmt.Errorf("write the record of the installation: %w", err)
	}
	return nil
}
