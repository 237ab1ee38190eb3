package physical

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/registry/physical/tagwatch"
)

// Runtimes connects to the runtimes of Units. It returns API errors without secrets.
type Runtimes interface {
	// Tags returns the tags of a Unit that a query selects, with their values.
	Tags(ctx context.Context, unit *physical.Unit, query runtimeapi.TagQuery) (*runtimeapi.TagList, error)
	tagwatch.Runtimes
	// Reach checks whether the runtime can receive a write now.
	Reach(ctx context.Context, unit *physical.Unit) error
	// WriteTags sends values and returns the result of each, in the same order.
	WriteTags(ctx context.Context, unit *physical.Unit, writes []runtimeapi.TagWrite) []runtimeapi.WriteResult
}

// Tags serves units/tags. GET reads the values of a Unit's tags from its runtime, the watch path follows them, and PUT
// writes values. The RBAC verbs are get, watch and update.
//
// Tags does not implement rest.Getter, because the API server would then also accept PATCH. A patch would apply to values
// that changed since the user read them.
type Tags struct {
	object.NoDestroy
	units    rest.Getter
	plant    Plant
	status   statusChanger
	runtimes Runtimes
	watches  *tagwatch.Server
	writing  *writeLimiter
	journal  journal.Recorder
	clock    clock.WithTicker
}

var (
	_ rest.GetterWithOptions = &Tags{}
	_ rest.Watcher           = &Tags{}
	_ rest.Updater           = &Tags{}
	_ rest.TableConvertor    = &Tags{}
)

// New returns an empty UnitTags.
func (*Tags) New() runtime.Object { return &physical.UnitTags{} }

// NewGetOptions returns the type of the query parameters.
func (*Tags) NewGetOptions() (runtime.Object, bool, string) {
	return &physical.TagListOptions{}, false, ""
}

// Get returns the values of the tags that the options select.
func (t *Tags) Get(ctx context.Context, name string, options runtime.Object) (runtime.Object, error) {
	parameters, ok := options.(*physical.TagListOptions)
	if !ok {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("not TagListOptions: %T", options))
	}
	if parameters.Watch {
		return nil, apierrors.NewBadRequest("watch is not supported on this path: " +
			"use /apis/GROUP/VERSION/watch/namespaces/NAMESPACE/units/NAME/tags or kubectl fieldplane tags -w")
	}
	query, err := runtimeapi.ParseTagQuery(url.Values{
		"since": {parameters.Since}, "tags": parameters.Tags, "limit": {fmt.Sprint(parameters.Limit)}, "continue": {parameters.Continue},
	})
	if err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	unit, err := t.unit(ctx, name)
	if err != nil {
		return nil, err
	}
	list, err := t.runtimes.Tags(ctx, unit, query)
	if err != nil {
		return nil, err
	}
	return &physical.UnitTags{ObjectMeta: metaOf(unit), Items: tagsOf(list.Tags), Continue: list.Continue}, nil
}

// tagsOf converts and sorts the tags of a runtime.
func tagsOf(values []runtimeapi.TagValue) []physical.TagValue {
	slices.SortFunc(values, func(a, b runtimeapi.TagValue) int { return a.Key().Compare(b.Key()) })
	tags := make([]physical.TagValue, len(values))
	for i := range values {
		tags[i] = tagwatch.TagOf(&values[i])
	}
	return tags
}

func (t *Tags) unit(ctx context.Context, name string) (*physical.Unit, error) {
	obj, err := t.units.Get(ctx, name, &metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return obj.(*physical.Unit), nil
}

// Watch follows the values. Only the watch path, which names one Unit, calls it.
func (t *Tags) Watch(ctx context.Context, options *internalversion.ListOptions) (watch.Interface, error) {
	name := ""
	ok := false
	bookmarks := false
	if options != nil {
		if options.LabelSelector != nil && !options.LabelSelector.Empty() {
			return nil, apierrors.NewBadRequest("tags do not support label selectors")
		}
		if options.FieldSelector != nil {
			name, ok = options.FieldSelector.RequiresExactMatch("metadata.name")
		}
		bookmarks = options.AllowWatchBookmarks
	}
	if !ok || name == "" {
		return nil, apierrors.NewBadRequest("name the Unit whose tags you want to watch")
	}
	patterns, _ := ctx.Value(patternsKey{}).([]string)
	if err := runtimeapi.CheckPatterns(patterns); err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	unit, err := t.unit(ctx, name)
	if err != nil {
		return nil, err
	}
	return t.watches.Watch(ctx, unit, patterns, bookmarks)
}

// patternsKey is the key of the parameter tags in the context of a request.
type patternsKey struct{}

// WithTagPatterns passes the parameter tags to Tags.Watch. The API server itself passes only the options of lists to a watch.
func WithTagPatterns(handler http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if info, ok := request.RequestInfoFrom(req.Context()); ok && info.Subresource == "tags" {
			req = req.WithContext(context.WithValue(req.Context(), patternsKey{}, req.URL.Query()["tags"]))
		}
		handler.ServeHTTP(w, req)
	})
}

// metaOf returns metadata that identify the Unit. They have no resourceVersion, because values have no versions.
func metaOf(unit *physical.Unit) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: unit.Namespace, Name: unit.Name, UID: unit.UID}
}

// ConvertToTable converts tags for kubectl get.
func (*Tags) ConvertToTable(_ context.Context, obj, _ runtime.Object) (*metav1.Table, error) {
	tags, ok := obj.(*physical.UnitTags)
	if !ok {
		return nil, fmt.Errorf("not UnitTags: %T", obj)
	}
	table := &metav1.Table{
		ColumnDefinitions: []metav1.TableColumnDefinition{
			{Name: "ControlModule", Type: "string", Description: "ControlModule that has the tag."},
			{Name: "Tag", Type: "string", Description: "Name of the tag."},
			{Name: "Value", Type: "string", Description: "Last value in engineering units."},
			{Name: "Eng Unit", Type: "string", Description: "Engineering unit."},
			{Name: "Quality", Type: "string", Description: "Good, Uncertain or Bad."},
			{Name: "Time", Type: "string", Format: "date-time", Description: "Time of the value."},
			{Name: "Reason", Type: "string", Priority: 1, Description: "OPC UA name of the status."},
			{Name: "IOModule", Type: "string", Priority: 1, Description: "IOModule that has the tag's channel."},
			{Name: "Address", Type: "string", Priority: 1, Description: "Address in the IOModule's protocol."},
			{Name: "Access", Type: "string", Priority: 1, Description: "Read, Write or ReadWrite."},
			{Name: "Message", Type: "string", Priority: 1, Description: "Why the quality is not Good."},
		},
	}
	unit := &metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Namespace: tags.Namespace, Name: tags.Name}}
	for i := range tags.Items {
		tag := &tags.Items[i]
		var at string
		value := ptr.Deref(tag.Value, "")
		if tag.Text != "" {
			value += " " + tag.Text
		}
		if tag.SourceTimestamp != nil {
			at = tag.SourceTimestamp.UTC().Format("2006-01-02T15:04:05.000Z")
		}
		key := runtimeapi.ParseTagKey(tag.Tag)
		table.Rows = append(table.Rows, metav1.TableRow{
			Cells: []any{
				key.ControlModule, key.Name, value, tag.EngineeringUnit, string(tag.Quality), at, tag.Status, tag.IOModule, tag.Address,
				string(tag.Access), tag.Message,
			},
			// kubectl does not print rows without an object.
			Object: runtime.RawExtension{Object: unit},
		})
	}
	return table, nil
}
