// Package bundle reads the Secrets of a TalosCluster: its secrets bundle, its patches, and the settings of its backups.
package bundle

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/utils/lru"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const (
	// Key is the key of the bundle in the Secret.
	Key = "bundle"
	// ClusterLabel is the label of the Secret that names its TalosCluster: <namespace>.<name>.
	ClusterLabel = "talos.fieldplane.dev/cluster"

	// maxParsed is the number of parsed bundles that a Store keeps.
	maxParsed = 64
)

// Problem is a reason with a message. The message contains no part of the bundle.
type Problem struct {
	Reason  string
	Message string
}

// Store reads bundles and patches.
type Store struct {
	secrets   corev1client.SecretsGetter
	namespace string
	// parsed has bundles by the SHA-256 of their text, because parsing costs more than the rest of a reconcile.
	parsed *lru.Cache
}

// NewStore returns a store that reads Secrets only in the server's own namespace. It returns an error if the namespace is empty,
// because a client without a namespace could read Secrets of all namespaces.
func NewStore(secrets corev1client.SecretsGetter, namespace string) (*Store, error) {
	if namespace == "" {
		return nil, errors.New("secrets bundles: the server's own namespace is not known: set POD_NAMESPACE")
	}
	return &Store{secrets: secrets, namespace: namespace, parsed: lru.New(maxParsed)}, nil
}

// Load reads a cluster's bundle. It returns either the bundle, a problem, or the error of a failed API call. Callers share the
// bundle while the Secret has the same text, and must not change it.
func (s *Store) Load(ctx context.Context, cluster *v1alpha1.TalosCluster) (*secrets.Bundle, *Problem, error) {
	name := cluster.Spec.SecretsRef.Name
	data, _, problem, err := s.read(ctx, cluster, name, Key)
	if err != nil || problem != nil {
		return nil, problem, err
	}
	sum := sha256.Sum256(data)
	if known, ok := s.parsed.Get(sum); ok {
		return known.(*secrets.Bundle), nil, nil
	}
	bundle, err := render.ParseBundle(data)
	if err != nil {
		return nil, &Problem{v1alpha1.ReasonBundleInvalid, fmt.Sprintf("%s: %v", s.describe(cluster, name), err)}, nil
	}
	s.parsed.Add(sum, bundle)
	return bundle, nil, nil
}

// Patches reads the patches that machines of a cluster take from Secrets. It returns only the errors of failed API calls. Other problems
// are in the result, because they concern only the machines that need the patch.
func (s *Store) Patches(
	ctx context.Context, cluster *v1alpha1.TalosCluster, machines ...*v1alpha1.TalosMachine,
) (render.SecretPatches, error) {
	out := render.SecretPatches{}
	for _, machine := range machines {
		if machine.Spec.ClusterRef.Name != cluster.Name {
			continue
		}
		for _, patch := range render.PatchesOf(cluster, machine) {
			ref := patch.SecretRef
			if ref == nil {
				continue
			}
			if _, known := out[*ref]; known {
				continue
			}
			text, version, problem, err := s.read(ctx, cluster, ref.Name, ref.Key)
			switch {
			case err != nil:
				return nil, err
			case problem != nil:
				out[*ref] = render.SecretPatch{Problem: problem.Message}
			default:
				out[*ref] = render.SecretPatch{Text: text, Version: version}
			}
		}
	}
	return out, nil
}

// Secret returns the data of a Secret that belongs to the cluster.
func (s *Store) Secret(ctx context.Context, cluster *v1alpha1.TalosCluster, name string) (map[string][]byte, *Problem, error) {
	secret, problem, err := s.get(ctx, cluster, name)
	if err != nil || problem != nil {
		return nil, problem, err
	}
	return secret.Data, nil, nil
}

func (s *Store) get(ctx context.Context, cluster *v1alpha1.TalosCluster, name string) (*corev1.Secret, *Problem, error) {
	where := s.describe(cluster, name)
	secret, err := s.secrets.Secrets(s.namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, &Problem{v1alpha1.ReasonBundleNotFound, where + " does not exist. Create it in the server's namespace"}, nil
	case err != nil:
		return nil, nil, fmt.Errorf("%s: %w", where, err)
	}

	// Check the label before reading the data. Otherwise a user could use the Secrets of another cluster.
	if want := LabelOf(cluster); secret.Labels[ClusterLabel] != want {
		return nil, &Problem{
			v1alpha1.ReasonBundleNotForThisCluster, fmt.Sprintf("%s needs the label %s: %s", where, ClusterLabel, want),
		}, nil
	}
	return secret, nil, nil
}

// read returns one key and the resourceVersion of a Secret that belongs to the cluster.
func (s *Store) read(ctx context.Context, cluster *v1alpha1.TalosCluster, name, key string) ([]byte, string, *Problem, error) {
	secret, problem, err := s.get(ctx, cluster, name)
	if err != nil || problem != nil {
		return nil, "", problem, err
	}
	data, ok := secret.Data[key]
	if !ok {
		return nil, "", &Problem{v1alpha1.ReasonBundleInvalid, fmt.Sprintf("%s has no key %q", s.describe(cluster, name), key)}, nil
	}
	return data, secret.ResourceVersion, nil, nil
}

func (s *Store) describe(cluster *v1alpha1.TalosCluster, name string) string {
	return fmt.Sprintf("Secret %s/%s of TalosCluster %s", s.namespace, name, cluster.Name)
}

// LabelOf returns the value of ClusterLabel for a cluster.
func LabelOf(cluster *v1alpha1.TalosCluster) string { return cluster.Namespace + "." + cluster.Name }

// NewSecret returns a Secret that belongs to a cluster. namespace is that of the server.
func NewSecret(cluster *v1alpha1.TalosCluster, namespace, name string, data map[string][]byte) *corev1.Secret {
	return &corev1.Secret{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"},
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, Labels: map[string]string{ClusterLabel: LabelOf(cluster)}},
		Type:       corev1.SecretTypeOpaque,
		Data:       data,
	}
}

// HashOf returns the hexadecimal SHA-256 of a bundle's content. It does not depend on the formatting and reveals no secrets.
func HashOf(bundle *secrets.Bundle) (string, error) {
	data, err := yaml.Marshal(bundle)
	if err != nil {
		return "", errors.New("secrets bundle: cannot be written as YAML") // The cause is left out: it may quote secrets.
	}
	return render.HashOf(data), nil
}
