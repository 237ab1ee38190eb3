package bench

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// twinGroup is the API group of the twin: a CustomResourceDefinition with the structural schema of IOModule,
// from the same OpenAPI document. The twin has no defaults (clients send complete objects), no validation beyond the
// schema, and no admission. This makes it cheaper.
var twinGroup = schema.GroupVersion{Group: "twin.bench.fieldplane.dev", Version: "v1alpha1"}

// side is one of the two servers. Both are reached through the same kube-apiserver by the same ordinary user.
type side struct {
	name string
	// typed is the client that a Go program would use: protobuf for fieldplane, and JSON for the twin, which supports
	// nothing else.
	typed rest.Interface
	group schema.GroupVersion
}

// sides creates a user with all permissions in a namespace, and no others, and returns both servers.
func sides(b *testing.B, namespace string) (ours, twin side) {
	b.Helper()
	installTwin(b)
	user := namespace + "-operator"
	config, err := env.Cluster.UserConfig(user)
	require.NoError(b, err)

	protobuf := rest.CopyConfig(config)
	protobuf.ContentType = runtime.ContentTypeProtobuf
	clientset, err := versioned.NewForConfig(protobuf)
	require.NoError(b, err)
	ours = side{name: "ours", typed: clientset.PhysicalV1alpha1().RESTClient(), group: v1alpha1.SchemeGroupVersion}
	twin = side{name: "twin", typed: twinClient(b, config), group: twinGroup}

	roles := env.Host().RbacV1()
	_, err = roles.Roles(namespace).Create(b.Context(), &rbacv1.Role{
		ObjectMeta: metav1.ObjectMeta{Name: user},
		Rules: []rbacv1.PolicyRule{{
			APIGroups: []string{ours.group.Group, twin.group.Group}, Resources: []string{"*"},
			Verbs: []string{"get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"},
		}},
	}, metav1.CreateOptions{})
	require.NoError(b, err)
	_, err = roles.RoleBindings(namespace).Create(b.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: user},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: user},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: user}},
	}, metav1.CreateOptions{})
	require.NoError(b, err)
	for _, s := range []side{ours, twin} {
		harness.Within(30*time.Second).Until(b, func() string {
			if err := s.typed.Get().Namespace(namespace).Resource("iomodules").Do(b.Context()).Error(); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	return ours, twin
}

// twinClient returns a client that reads and writes fieldplane's Go types in the twin's group.
func twinClient(b *testing.B, config *rest.Config) rest.Interface {
	b.Helper()
	scheme := runtime.NewScheme()
	scheme.AddKnownTypes(twinGroup, &v1alpha1.IOModule{}, &v1alpha1.IOModuleList{})
	metav1.AddToGroupVersion(scheme, twinGroup)
	config = rest.CopyConfig(config)
	config.APIPath = "/apis"
	config.GroupVersion = &twinGroup
	config.ContentType = runtime.ContentTypeJSON
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	client, err := rest.RESTClientFor(config)
	require.NoError(b, err)
	return client
}

// installTwin creates the CustomResourceDefinition if it does not exist.
func installTwin(b *testing.B) {
	b.Helper()
	admin, err := dynamic.NewForConfig(env.Cluster.AdminConfig())
	require.NoError(b, err)
	crds := admin.Resource(schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"})
	definitions := readDefinitions(b)
	const kind, plural = "IOModule", "iomodules"
	crd := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "apiextensions.k8s.io/v1",
		"kind":       "CustomResourceDefinition",
		"metadata":   map[string]any{"name": plural + "." + twinGroup.Group},
		"spec": map[string]any{
			"group": twinGroup.Group,
			"scope": "Namespaced",
			"names": map[string]any{"kind": kind, "listKind": kind + "List", "plural": plural, "singular": strings.ToLower(kind)},
			"versions": []any{map[string]any{
				"name": twinGroup.Version, "served": true, "storage": true,
				"subresources": map[string]any{"status": map[string]any{}},
				"schema":       map[string]any{"openAPIV3Schema": definitions.structural(definitions.nameOf(b, kind))},
			}},
		},
	}}
	if _, err := crds.Create(b.Context(), crd, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
		b.Fatal(err)
	}
}

// definitions maps names to the schemas of an OpenAPI v2 document.
type definitions map[string]map[string]any

func readDefinitions(b *testing.B) definitions {
	b.Helper()
	data, err := os.ReadFile(filepath.Join("..", "..", "generated", "openapi", "schema.json"))
	require.NoError(b, err)
	var document struct {
		Definitions definitions `json:"definitions"`
	}
	require.NoError(b, json.Unmarshal(data, &document))
	return document.Definitions
}

// nameOf returns the full name of a fieldplane kind. The generator determines how the name contains the package.
func (d definitions) nameOf(b *testing.B, kind string) string {
	b.Helper()
	for name := range d {
		if strings.HasSuffix(name, ".physical.v1alpha1."+kind) {
			return name
		}
	}
	b.Fatalf("the OpenAPI document has no %s", kind)
	return ""
}

// structural returns a definition in the form that a CustomResourceDefinition accepts: with resolved references, and
// without descriptions, defaults and patch strategies.
func (d definitions) structural(name string) map[string]any {
	if strings.HasSuffix(name, ".meta.v1.ObjectMeta") {
		return map[string]any{"type": "object"} // the API server has its own schema for it
	}
	return d.resolve(d[name])
}

func (d definitions) resolve(in map[string]any) map[string]any {
	if ref, ok := in["$ref"].(string); ok {
		return d.structural(strings.TrimPrefix(ref, "#/definitions/"))
	}
	out := map[string]any{}
	for key, value := range in {
		switch key {
		case "description", "default", "x-kubernetes-group-version-kind", "x-kubernetes-patch-merge-key", "x-kubernetes-patch-strategy":
		case "properties":
			properties := map[string]any{}
			for name, property := range value.(map[string]any) {
				properties[name] = d.resolve(property.(map[string]any))
			}
			out[key] = properties
		case "items", "additionalProperties":
			out[key] = d.resolve(value.(map[string]any))
		default:
			out[key] = value
		}
	}
	return out
}
