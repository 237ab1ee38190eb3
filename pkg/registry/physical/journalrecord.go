package physical

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

const (
	journalResource = "journalrecords"
	// failingTimeout limits a read while writes to the journal fail. The read is still tried, because it may work, for example if the
	// disk is only full.
	failingTimeout = 2 * time.Second
)

// Journal is the part of journal.Journal that the resource needs.
type Journal interface {
	journal.Recorder
	Get(ctx context.Context, namespace string, number int64) (*physical.JournalRecord, error)
	List(ctx context.Context, query journal.Query) (journal.Page, error)
	Follow(ctx context.Context, query journal.Query, deliver func(entries []journal.Entry, cursor int64) error) error
	HasNamespace(name string) bool
	Health() journal.Health
}

// JournalRecords serves journalrecords.
type JournalRecords struct {
	object.NoDestroy
	rest.TableConvertor

	journal Journal
	exports *exports
	clock   clock.PassiveClock
}

var (
	_ rest.Getter               = &JournalRecords{}
	_ rest.Lister               = &JournalRecords{}
	_ rest.Watcher              = &JournalRecords{}
	_ rest.Scoper               = &JournalRecords{}
	_ rest.SingularNameProvider = &JournalRecords{}
	_ rest.ShortNamesProvider   = &JournalRecords{}
)

// InstallJournalRecords adds the resource to its group.
func InstallJournalRecords(group object.Group, source Journal) error {
	group.Served[journalResource] = newJournalRecords(source, group.Clock)
	return nil
}

func newJournalRecords(source Journal, clock clock.PassiveClock) *JournalRecords {
	return &JournalRecords{TableConvertor: journalTable(clock), journal: source, exports: newExports(source, clock), clock: clock}
}

// New returns an empty record.
func (*JournalRecords) New() runtime.Object { return &physical.JournalRecord{} }

// NewList returns an empty list.
func (*JournalRecords) NewList() runtime.Object { return &physical.JournalRecordList{} }

// NamespaceScoped returns true.
func (*JournalRecords) NamespaceScoped() bool { return true }

// GetSingularName returns the singular name of the resource.
func (*JournalRecords) GetSingularName() string { return "journalrecord" }

// ShortNames returns the abbreviations for kubectl.
func (*JournalRecords) ShortNames() []string { return []string{"journal"} }

// Get returns the record whose number is the name.
func (r *JournalRecords) Get(ctx context.Context, name string, _ *metav1.GetOptions) (runtime.Object, error) {
	notFound := apierrors.NewNotFound(physical.Resource(journalResource), name)
	number, ok := parseNumber(name)
	if !ok {
		return nil, notFound
	}
	ctx, cancel := r.limitRead(ctx)
	defer cancel()
	record, err := r.journal.Get(ctx, request.NamespaceValue(ctx), number)
	if errors.Is(err, journal.ErrNotFound) {
		return nil, notFound
	}
	if err != nil {
		return nil, journalError(ctx, err)
	}
	r.exports.record(ctx)
	return fillNamespace(ctx, record), nil
}

// List returns one page. All pages of a list have the resourceVersion of the first one.
// Without a limit, it returns all selected records or an error: such a client does not expect further pages.
func (r *JournalRecords) List(ctx context.Context, options *internalversion.ListOptions) (runtime.Object, error) {
	query, err := queryOf(ctx, options)
	if err != nil {
		return nil, err
	}
	if options.ResourceVersionMatch == metav1.ResourceVersionMatchExact {
		return nil, apierrors.NewBadRequest("resourceVersionMatch=Exact is not supported for the journal: use the field selector before")
	}
	from, err := parsePosition(options.Continue)
	if err != nil {
		return nil, err
	}
	query.After = from.after
	query.Through = from.through
	query.Limit = journal.MaxLimit
	paginated := options.Limit > 0
	if paginated {
		query.Limit = int(min(options.Limit, journal.MaxLimit))
	}
	page, err := r.read(ctx, query)
	if err != nil {
		return nil, err
	}
	if page.More && !paginated {
		return nil, tooManyRecords(options)
	}
	r.exports.record(ctx)

	// page.Head is the number of the newest record in the journal, and serves as the resourceVersion. The journal can grow between two
	// pages, so only the first page uses page.Head. Later pages get that same number from their continue token.
	listVersion := cmp.Or(from.head, page.Head)
	list := &physical.JournalRecordList{Items: make([]physical.JournalRecord, 0, len(page.Entries))}
	list.ResourceVersion = strconv.FormatInt(listVersion, 10)
	for _, entry := range page.Entries {
		list.Items = append(list.Items, *fillNamespace(ctx, entry.JournalRecord))
	}
	if page.More {
		next := query.Next(page)
		list.Continue = journalPosition{after: next.After, through: next.Through, head: listVersion}.String()
	}
	return list, nil
}

// tooManyRecords returns the error for a list without a limit that does not fit into one response.
func tooManyRecords(options *internalversion.ListOptions) error {
	const message = "too many records for one response: set limit and follow continue, or select fewer with a field selector"
	// A request with a resourceVersion probably comes from an informer that relists. Return a 410, because only that makes it retry with
	// pagination.
	if options.ResourceVersion != "" && options.ResourceVersion != "0" {
		return apierrors.NewResourceExpired(message)
	}
	return apierrors.NewBadRequest(message)
}

func (r *JournalRecords) read(ctx context.Context, query journal.Query) (journal.Page, error) {
	ctx, cancel := r.limitRead(ctx)
	defer cancel()
	page, err := r.journal.List(ctx, query)
	if err != nil {
		return page, journalError(ctx, err)
	}
	return page, nil
}

func (r *JournalRecords) limitRead(ctx context.Context) (context.Context, context.CancelFunc) {
	if r.journal.Health().Err != nil {
		return context.WithTimeout(ctx, failingTimeout)
	}
	return context.WithCancel(ctx)
}

// queryOf returns the query for the namespace and the selectors of a request.
func queryOf(ctx context.Context, options *internalversion.ListOptions) (journal.Query, error) {
	if options.LabelSelector != nil && !options.LabelSelector.Empty() {
		return journal.Query{}, apierrors.NewBadRequest("journal records have no labels: use a field selector, such as unit=NAME")
	}
	query, err := journal.ParseSelector(options.FieldSelector)
	if err != nil {
		return query, apierrors.NewBadRequest(err.Error())
	}
	query.Namespace = request.NamespaceValue(ctx)
	return query, nil
}

// fillNamespace sets the namespace of the request in a record that has none, and returns the record. Such a record concerns the whole
// server, and appears in the journal of every namespace.
func fillNamespace(ctx context.Context, record *physical.JournalRecord) *physical.JournalRecord {
	record.Namespace = cmp.Or(record.Namespace, request.NamespaceValue(ctx))
	return record
}

// journalError returns the API error for an error of the journal. Only the log gets the details, because they name the database.
func journalError(ctx context.Context, err error) *apierrors.StatusError {
	if errors.Is(err, journal.ErrExpired) {
		return apierrors.NewResourceExpired("records after this position were deleted or lost: list the journal again")
	}
	if !errors.Is(ctx.Err(), context.Canceled) {
		klog.FromContext(ctx).Error(err, "Cannot read the journal")
	}
	return apierrors.NewServiceUnavailable("the journal database does not respond: try again later. The server's log has the cause")
}
