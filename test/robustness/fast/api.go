package fast

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"path"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metascheme "k8s.io/apimachinery/pkg/apis/meta/internalversion/scheme"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/handlers/responsewriters"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	restclient "k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
)

// api passes requests to the product's registry and admission plugins. It replaces the generic API server, whose start and field
// management would take most of the time of a seed.
type api struct {
	process   *process
	scheme    *runtime.Scheme
	codec     runtime.Codec
	storage   map[string]rest.Storage
	admission admission.Interface
}

// transport sends the requests of one user to the current server.
type transport struct {
	user string
	api  func() *api
}

func newClient(t transport) versioned.Interface {
	config := &restclient.Config{Host: "http://fieldplane", Transport: t, QPS: -1}
	config.ContentType = runtime.ContentTypeJSON
	return versioned.NewForConfigOrDie(config)
}

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	response := &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {runtime.ContentTypeJSON}}, Request: r}
	var err error
	if response.Body, err = t.api().serve(r, t.user); err != nil {
		status := responsewriters.ErrorToAPIStatus(err)
		response.StatusCode = int(status.Code)
		response.Body = io.NopCloser(bytes.NewReader(must(json.Marshal(status))))
	}
	return response, nil
}

// call is one request.
type call struct {
	*api
	*request.RequestInfo
	user      user.Info
	resource  rest.Storage
	list      internalversion.ListOptions
	body      []byte
	patchType types.PatchType
}

func (a *api) serve(r *http.Request, name string) (io.ReadCloser, error) {
	if a.process.ctx.Err() != nil || a.process.frozen.Load() {
		return nil, apierrors.NewServiceUnavailable("the server does not run")
	}
	parser := request.RequestInfoFactory{APIPrefixes: sets.NewString("apis")}
	c := &call{api: a, RequestInfo: must(parser.NewRequestInfo(r)), user: &user.DefaultInfo{Name: name}}
	c.resource = a.storage[path.Join(c.Resource, c.Subresource)]
	c.patchType = types.PatchType(r.Header.Get("Content-Type"))
	check(metascheme.ParameterCodec.DecodeParameters(r.URL.Query(), metav1.SchemeGroupVersion, &c.list))
	if r.Body != nil {
		c.body = must(io.ReadAll(r.Body))
	}

	ctx, cancel := context.WithCancel(a.process.ctx)
	context.AfterFunc(r.Context(), cancel)
	ctx = request.WithNamespace(ctx, c.Namespace)
	ctx = request.WithRequestInfo(ctx, c.RequestInfo)
	ctx = request.WithUser(ctx, c.user)
	if c.Verb == "watch" {
		return c.watch(ctx)
	}
	defer cancel()
	object, err := c.execute(ctx)
	if err != nil {
		return nil, err
	}
	return io.NopCloser(bytes.NewReader(must(runtime.Encode(a.codec, object)))), nil
}

func (c *call) execute(ctx context.Context) (runtime.Object, error) {
	switch c.Verb {
	case "get":
		if getter, ok := c.resource.(rest.GetterWithOptions); ok {
			options, _, _ := getter.NewGetOptions()
			return getter.Get(ctx, c.Name, options)
		}
		return c.resource.(rest.Getter).Get(ctx, c.Name, &metav1.GetOptions{})
	case "list":
		return c.resource.(rest.Lister).List(ctx, &c.list)
	case "create":
		return c.create(ctx)
	case "update", "patch":
		return c.update(ctx)
	case "delete":
		return c.delete(ctx)
	}
	panic("the fast form does not serve the verb " + c.Verb)
}

func (c *call) create(ctx context.Context) (runtime.Object, error) {
	object, err := c.decode(c.body)
	if err != nil {
		return nil, err
	}
	options := &metav1.CreateOptions{}
	validate := rest.AdmissionToValidateObjectFunc(c.admission, c.attributes(admission.Create, options), nil)
	if named, ok := c.resource.(rest.NamedCreater); ok {
		return named.Create(ctx, c.Name, object, validate, options)
	}
	return c.resource.(rest.Creater).Create(ctx, object, validate, options)
}

func (c *call) update(ctx context.Context) (runtime.Object, error) {
	updated := rest.DefaultUpdatedObjectInfo(nil, func(_ context.Context, _, stored runtime.Object) (runtime.Object, error) {
		if c.Verb == "update" {
			return c.decode(c.body)
		}
		data, err := c.patch(must(runtime.Encode(c.codec, stored)))
		if err != nil {
			return nil, apierrors.NewInvalid(c.attributes(admission.Update, nil).GetKind().GroupKind(), c.Name, nil)
		}
		return c.decode(data)
	})
	options := &metav1.UpdateOptions{}
	validate := rest.AdmissionToValidateObjectUpdateFunc(c.admission, c.attributes(admission.Update, options), nil)
	object, _, err := c.resource.(rest.Updater).Update(ctx, c.Name, updated, nil, validate, false, options)
	return object, err
}

func (c *call) patch(stored []byte) ([]byte, error) {
	if c.patchType == types.MergePatchType {
		return jsonpatch.MergePatch(stored, c.body)
	}
	return must(jsonpatch.DecodePatch(c.body)).Apply(stored)
}

func (c *call) delete(ctx context.Context) (runtime.Object, error) {
	options := &metav1.DeleteOptions{}
	validate := rest.AdmissionToValidateObjectDeleteFunc(c.admission, c.attributes(admission.Delete, options), nil)
	object, _, err := c.resource.(rest.GracefulDeleter).Delete(ctx, c.Name, validate, options)
	return object, err
}

func (c *call) watch(ctx context.Context) (io.ReadCloser, error) {
	if c.list.SendInitialEvents != nil {
		return nil, apierrors.NewBadRequest("sendInitialEvents is not supported: list first")
	}
	watcher, err := c.resource.(rest.Watcher).Watch(ctx, &c.list)
	if err != nil {
		return nil, err
	}
	reader, writer := io.Pipe()
	context.AfterFunc(ctx, func() { _ = writer.Close() })
	go func() {
		for event := range watcher.ResultChan() {
			object := runtime.RawExtension{Raw: must(runtime.Encode(c.codec, event.Object))}
			_ = json.NewEncoder(writer).Encode(metav1.WatchEvent{Type: string(event.Type), Object: object})
		}
	}()
	return reader, nil
}

// decode returns an object with its defaults.
func (c *call) decode(data []byte) (runtime.Object, error) {
	object, err := runtime.Decode(c.codec, data)
	if err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	return object, nil
}

func (c *call) attributes(operation admission.Operation, options runtime.Object) admission.Attributes {
	kinds, _, err := c.scheme.ObjectKinds(c.resource.New())
	check(err)
	kind := v1alpha1.SchemeGroupVersion.WithKind(kinds[0].Kind)
	resource := v1alpha1.SchemeGroupVersion.WithResource(c.Resource)
	return admission.NewAttributesRecord(nil, nil, kind, c.Namespace, c.Name, resource, c.Subresource, operation, options, false, c.user)
}
