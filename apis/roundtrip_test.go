// Package apis_test tests the rules that all kinds of both groups follow.
package apis_test

import (
	"math/rand"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/apitesting/fuzzer"
	"k8s.io/apimachinery/pkg/api/apitesting/roundtrip"
	metafuzzer "k8s.io/apimachinery/pkg/apis/meta/fuzzer"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"sigs.k8s.io/randfill"

	"github.com/fieldplane/fieldplane/apis/install"
	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

func newScheme() *runtime.Scheme {
	scheme := runtime.NewScheme()
	install.Install(scheme)
	return scheme
}

// kinds returns all served kinds.
func kinds() []schema.GroupVersionKind {
	var all []schema.GroupVersionKind
	for _, kind := range []string{"IOModule", "Controller", "ControlModule", "Unit", "DeviceProfile", "DeviceScan", "Alarm"} {
		all = append(all, physical.SchemeGroupVersion.WithKind(kind))
	}
	for _, kind := range []string{"TalosCluster", "TalosMachine"} {
		all = append(all, talos.SchemeGroupVersion.WithKind(kind))
	}
	return all
}

// defaulted fills an object with random values and applies the defaults, as the server does when it reads an object.
func defaulted[T runtime.Object](scheme *runtime.Scheme) func(T, randfill.Continue) {
	return func(obj T, c randfill.Continue) {
		c.FillNoCustom(obj)
		scheme.Default(obj)
	}
}

func fuzzers(scheme *runtime.Scheme) fuzzer.FuzzerFuncs {
	return func(serializer.CodecFactory) []any {
		return []any{
			func(to *scalar.Duration, c randfill.Continue) {
				*to, _ = scalar.ParseDuration(strconv.Itoa(c.Intn(120)) + "s")
			},
			// The library does not fill pointers to times.
			func(to **metav1.Time, c randfill.Continue) {
				*to = nil
				if c.Bool() {
					*to = &metav1.Time{Time: time.Unix(c.Int63n(1<<32), 0)}
				}
			},
			defaulted[*physical.IOModule](scheme),
			defaulted[*physical.Controller](scheme),
			defaulted[*physical.ControlModule](scheme),
			defaulted[*physical.Unit](scheme),
			defaulted[*physical.DeviceScan](scheme),
			defaulted[*talos.TalosCluster](scheme),
			defaulted[*talos.TalosMachine](scheme),
		}
	}
}

// Req. Encoding and decoding as JSON and protobuf must not change an object, in any version.
func TestEveryKindSurvivesJSONAndProtobuf(t *testing.T) {
	roundtrip.RoundTripProtobufTestForAPIGroup(t, install.Install, fuzzers(newScheme()))
}

// Req: A-01
func TestEveryKindSurvivesYAML(t *testing.T) {
	scheme := newScheme()
	codecs := serializer.NewCodecFactory(scheme)
	info, ok := runtime.SerializerInfoForMediaType(codecs.SupportedMediaTypes(), runtime.ContentTypeYAML)
	require.True(t, ok, "no YAML")
	filler := fuzzer.FuzzerFor(fuzzer.MergeFuzzerFuncs(metafuzzer.Funcs, fuzzers(scheme)), rand.NewSource(1), codecs)
	for _, gvk := range kinds() {
		t.Run(gvk.Kind, func(t *testing.T) {
			internal := schema.GroupVersion{Group: gvk.Group, Version: runtime.APIVersionInternal}
			codec := codecs.CodecForVersions(info.Serializer, info.Serializer, gvk.GroupVersion(), internal)
			for range testkit.Cases(8, 50) {
				obj, err := scheme.New(internal.WithKind(gvk.Kind))
				require.NoError(t, err)
				filler.Fill(obj)
				text, err := runtime.Encode(codec, obj)
				require.NoError(t, err)
				back, err := runtime.Decode(codec, text)
				require.NoError(t, err, "%s", text)
				clearKind := func(obj runtime.Object) { obj.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{}) }
				clearKind(obj)
				clearKind(back)
				require.True(t, testkit.Equal(t, obj, back))
			}
		})
	}
}

// Req: A-01. The recorder of events and the decoders use the first version of a type.
func TestInternalVersionHasTheServedTypes(t *testing.T) {
	scheme := newScheme()
	for gvk, goType := range scheme.AllKnownTypes() {
		if !strings.HasPrefix(goType.PkgPath(), "github.com/fieldplane/") {
			continue
		}
		versions, _, err := scheme.ObjectKinds(reflect.New(goType).Interface().(runtime.Object))
		require.NoError(t, err)
		kind := gvk.GroupKind()
		require.Equal(t, []schema.GroupVersionKind{kind.WithVersion("v1alpha1"), kind.WithVersion(runtime.APIVersionInternal)}, versions)
	}
}

// Req: A-01. A new field of the options must also be read from the query.
func TestOptionsSurviveTheQuery(t *testing.T) {
	codec := runtime.NewParameterCodec(newScheme())
	filler := randfill.NewWithSeed(1).NilChance(0).NumElements(1, 3).Funcs(
		func(*metav1.TypeMeta, randfill.Continue) {},
		// The encoder omits empty strings.
		func(text *string, c randfill.Continue) { *text = "x" + c.String(0) },
	)
	for _, empty := range []runtime.Object{&physical.ChannelListOptions{}, &physical.TagListOptions{}} {
		for range 20 {
			sent := empty.DeepCopyObject()
			filler.Fill(sent)
			query, err := codec.EncodeParameters(sent, physical.SchemeGroupVersion)
			require.NoError(t, err)
			received := empty.DeepCopyObject()
			require.NoError(t, codec.DecodeParameters(query, physical.SchemeGroupVersion, received))
			require.Equal(t, sent, received)

			query.Set("limit", "many")
			require.Error(t, codec.DecodeParameters(query, physical.SchemeGroupVersion, received))
		}
	}
}
