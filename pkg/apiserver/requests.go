package apiserver

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/apiserver/pkg/endpoints/handlers/responsewriters"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/manifest"
	"github.com/fieldplane/fieldplane/pkg/validation/shape"
)

const (
	// maxSelectorBytes limits a selector, because the server compares each of its terms with each object.
	maxSelectorBytes = 4096
	// maxDeleteBytes limits the options of a deletion, which does not wait for the lock of large writes.
	maxDeleteBytes = 4096
	// maxCopyBytes limits the bytes that the copy operations of one JSON patch add.
	maxCopyBytes = 64 << 10
)

// bodyTypes has the type of the object that each resource takes. A subresource has a name such as "units/tags".
type bodyTypes map[schema.GroupResource]reflect.Type

// add records the types of installed groups.
func (t bodyTypes) add(groups map[string]object.Group) {
	for name, group := range groups {
		for resource, storage := range group.Served {
			t[schema.GroupResource{Group: name, Resource: resource}] = reflect.TypeOf(storage.New()).Elem()
		}
	}
}

// of returns the type of the object that a request writes, completely or in part. It returns nil for other requests.
func (t bodyTypes) of(r *http.Request) reflect.Type {
	info, ok := request.RequestInfoFrom(r.Context())
	if !ok || r.Method == http.MethodDelete {
		return nil
	}
	return t[schema.GroupResource{Group: info.APIGroup, Resource: strings.TrimSuffix(info.Resource+"/"+info.Subresource, "/")}]
}

// checkRequests refuses requests that would cause too much work, before a decoder sees them. It also explains values of the wrong type.
// The server's own requests pass: it must be able to store any status.
func checkRequests(
	handler http.Handler, scheme *runtime.Scheme, bodies bodyTypes, codecs runtime.NegotiatedSerializer, maxBytes int64,
) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Anonymous users reach some other paths. No handler of those reads a body.
		if info, ok := request.RequestInfoFrom(r.Context()); ok && info.IsResourceRequest && !isLoopback(r) {
			if err := checkRequest(r, scheme, bodies.of(r), maxBytes); err != nil {
				responsewriters.ErrorNegotiated(err, codecs, schema.GroupVersion{}, w, r)
				return
			}
		}
		handler.ServeHTTP(w, r)
	})
}

// checkRequest checks one request. bodyType is nil if it writes no object.
func checkRequest(r *http.Request, scheme *runtime.Scheme, bodyType reflect.Type, maxBytes int64) error {
	for name, values := range r.URL.Query() {
		if strings.HasSuffix(name, "Selector") && len(values[0]) > maxSelectorBytes {
			return apierrors.NewBadRequest(fmt.Sprintf("a selector has %d bytes, and the limit is %d: use fewer terms",
				len(values[0]), maxSelectorBytes))
		}
	}
	if r.Method == http.MethodGet {
		return nil
	}
	if r.Method == http.MethodDelete {
		maxBytes = maxDeleteBytes
	}
	body, err := readBody(r, maxBytes)
	if err != nil {
		return apierrors.NewBadRequest("the body is incomplete: " + err.Error())
	}
	if int64(len(body)) > maxBytes {
		return apierrors.NewRequestEntityTooLargeError(fmt.Sprintf("limit is %d", maxBytes))
	}
	content, err := readContent(mediaType(r), body, scheme)
	if err != nil {
		return apierrors.NewBadRequest("the body " + err.Error())
	}
	if bodyType == nil {
		return nil
	}
	if mediaType(r) == string(types.StrategicMergePatchType) {
		if err := shape.CheckStrategicPatch(content, strategicpatch.PatchMetaFromStruct{T: bodyType}); err != nil {
			return apierrors.NewBadRequest("the body " + err.Error())
		}
	}
	if wrong := manifest.FirstWrongScalar(content, bodyType); wrong != nil {
		return apierrors.NewBadRequest(wrong.Field + ": " + wrong.Detail)
	}
	return nil
}

// mediaType returns the Content-Type without its parameters. Like the handler of patches, it ignores errors in them.
func mediaType(r *http.Request) string {
	media, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	return strings.ToLower(strings.TrimSpace(media))
}

// readContent checks the shape of a body. It returns the content if the body is an object in JSON or YAML, or a part of one.
func readContent(media string, body []byte, scheme *runtime.Scheme) (any, error) {
	isYAML := media == runtime.ContentTypeYAML || media == string(types.ApplyYAMLPatchType)
	switch {
	case len(body) == 0:
		return nil, nil
	case media == runtime.ContentTypeProtobuf:
		return nil, shape.CheckProtobuf(body, scheme)
	case !json.Valid(body):
		if isYAML {
			return shape.ReadYAML(body)
		}
		return nil, nil // The handler refuses it without decoding it.
	case media == string(types.JSONPatchType):
		return nil, shape.CheckJSONPatch(body)
	default:
		// kubectl also sends JSON as YAML.
		return shape.ReadJSON(body)
	}
}
