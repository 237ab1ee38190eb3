package apiserver

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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
	// maxDeleteBytes limits the options of a deletion.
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
	if !ok || r.Method == http.MethodGet || r.Method == http.MethodDelete {
		return nil
	}
	return t[schema.GroupResource{Group: info.APIGroup, Resource: strings.TrimSuffix(info.Resource+"/"+info.Subresource, "/")}]
}

// checkRequests refuses requests that would cause too much work, before a decoder sees them. It also refuses unknown fields, and explains
// values of the wrong type. The other requests wait for their turn in the queue. The server's own requests pass at once: it must be able to
// store any status.
func checkRequests(
	handler http.Handler, queue *requestQueue, scheme *runtime.Scheme, bodies bodyTypes, codecs runtime.NegotiatedSerializer,
	maxBytes int64,
) http.Handler {
	serve := func(w http.ResponseWriter, r *http.Request, info *request.RequestInfo) error {
		if err := checkSelectors(r); err != nil {
			return err
		}
		if err := restrictResponseFormat(r, info); err != nil {
			return err
		}
		raw, err := readBody(r, maxBytes)
		if err != nil {
			return err
		}
		return queue.run(r, info, len(raw), func(r *http.Request) error {
			body, err := checkBody(mediaType(r), raw, scheme, bodies.of(r))
			if err != nil {
				return err
			}
			if err := defaultToStrict(r, info, body, codecs); err != nil {
				return err
			}
			handler.ServeHTTP(w, r)
			return nil
		})
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Other paths, such as the health checks, never read a body.
		info, parsed := request.RequestInfoFrom(r.Context())
		isForResource := parsed && info.IsResourceRequest
		if !isForResource || isLoopback(r) {
			handler.ServeHTTP(w, r)
			return
		}
		if err := serve(w, r, info); err != nil {
			responsewriters.ErrorNegotiated(err, codecs, schema.GroupVersion{}, w, r)
		}
	})
}

func checkSelectors(r *http.Request) error {
	for name, values := range r.URL.Query() {
		if strings.HasSuffix(name, "Selector") && len(values[0]) > maxSelectorBytes {
			return apierrors.NewBadRequest(fmt.Sprintf("a selector has %d bytes, and the limit is %d: use fewer terms",
				len(values[0]), maxSelectorBytes))
		}
	}
	return nil
}

// restrictResponseFormat removes the formats that the library cannot stream from a request. It builds such a response in memory, which for
// YAML takes many times its size. kubectl asks for JSON, also with -o yaml.
func restrictResponseFormat(r *http.Request, info *request.RequestInfo) error {
	// The library would indent JSON for curl and for browsers. It uses the first value of a parameter.
	if info.Verb == "list" || info.Verb == "deletecollection" {
		r.URL.RawQuery = "pretty=false&" + r.URL.RawQuery
	}
	isYAML := func(accepted string) bool { return strings.Contains(accepted, runtime.ContentTypeYAML) }
	accept := r.Header.Get("Accept")
	if !isYAML(accept) {
		return nil
	}
	others := slices.DeleteFunc(strings.Split(accept, ","), isYAML)
	if len(others) == 0 {
		return &apierrors.StatusError{ErrStatus: metav1.Status{
			Status: metav1.StatusFailure, Code: http.StatusNotAcceptable, Reason: metav1.StatusReasonNotAcceptable,
			Message: "the server does not respond in application/yaml: accept application/json, or use kubectl get -o yaml",
		}}
	}
	r.Header.Set("Accept", strings.Join(others, ","))
	return nil
}

// readBody returns the body of a write, and restores it for the next handler.
func readBody(r *http.Request, maxBytes int64) ([]byte, error) {
	switch r.Method {
	case http.MethodGet:
		return nil, nil
	case http.MethodDelete:
		maxBytes = maxDeleteBytes
	}
	// Read one byte more than the limit, to detect a body that is too long.
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBytes+1))
	if err != nil {
		return nil, apierrors.NewBadRequest("the body is incomplete: " + err.Error())
	}
	if int64(len(body)) > maxBytes {
		return nil, apierrors.NewRequestEntityTooLargeError(fmt.Sprintf("limit is %d", maxBytes))
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body, nil
}

// checkBody checks the shape of a body and the types of its values. bodyType is nil if the request writes no object.
//
// The shape is the structure of the document. Package shape refuses structures that would be too expensive to decode or to merge.
func checkBody(media string, raw []byte, scheme *runtime.Scheme, bodyType reflect.Type) (requestBody, error) {
	content, err := readContent(media, raw, scheme)
	if err != nil {
		return requestBody{}, apierrors.NewBadRequest("the body " + err.Error())
	}
	if bodyType == nil {
		return requestBody{}, nil
	}
	if media == string(types.StrategicMergePatchType) {
		if err := shape.CheckStrategicPatch(content, strategicpatch.PatchMetaFromStruct{T: bodyType}); err != nil {
			return requestBody{}, apierrors.NewBadRequest("the body " + err.Error())
		}
	}
	if wrong := manifest.FirstWrongScalar(content, bodyType); wrong != nil {
		return requestBody{}, apierrors.NewBadRequest(wrong.Field + ": " + wrong.Detail)
	}
	return requestBody{raw: raw, content: content, objectType: bodyType}, nil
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
		// Read valid JSON as JSON whatever its media type, because kubectl also sends JSON with the media type of YAML.
		return shape.ReadJSON(body)
	}
}
