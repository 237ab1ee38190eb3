package plugintest

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Journal is a journal with short pages, and with watches that break after a few records.
type Journal struct {
	// Later has the records that are added while the plugin watches. When none is left, the next watch acts like Ctrl-C.
	Later []v1alpha1.JournalRecord
	// Trimmed is the number of the last record that the server has deleted.
	Trimmed int
	// FailEvery makes every nth request fail; 0 is none.
	FailEvery int

	records  []v1alpha1.JournalRecord
	requests int
}

const (
	recordsInPage  = 7
	recordsInWatch = 3
)

// Add gives records their numbers, and adds them. The default namespace is site-a, and the default time is a minute ago.
func (j *Journal) Add(records ...v1alpha1.JournalRecord) *Journal {
	for _, record := range records {
		record.Name = strconv.Itoa(len(j.records) + 1)
		record.ResourceVersion = record.Name
		record.Namespace = cmp.Or(record.Namespace, "site-a")
		record.OccurredAt.Time = cmp.Or(record.OccurredAt.Time, Now().Add(-time.Minute))
		record.RecordedAt = record.OccurredAt
		j.records = append(j.records, record)
	}
	return j
}

// UseJournal makes the server of a session serve a journal. Several sessions may use one, one after another.
func (s *Session) UseJournal(j *Journal) *Session {
	s.Client.PrependReactor("list", "journalrecords", func(action clienttesting.Action) (bool, runtime.Object, error) {
		options := action.(clienttesting.ListActionImpl).ListOptions
		found, err := j.find(action.GetNamespace(), options.FieldSelector, options.Continue)
		if err != nil {
			return true, nil, err
		}
		page := &v1alpha1.JournalRecordList{Items: found[:min(len(found), recordsInPage)]}
		page.ResourceVersion = strconv.Itoa(len(j.records))
		if len(found) > recordsInPage {
			page.Continue = found[recordsInPage-1].Name
		}
		return true, page, nil
	})
	s.Client.PrependWatchReactor("journalrecords", func(action clienttesting.Action) (bool, watch.Interface, error) {
		if len(j.Later) == 0 {
			s.Interrupt()
		}
		stream, err := j.watch(action.GetNamespace(), action.(clienttesting.WatchActionImpl).ListOptions)
		return true, stream, err
	})
	return s
}

// watch returns a stream that has ended. It has only some of the new records, and then a bookmark, an error or nothing.
func (j *Journal) watch(namespace string, options metav1.ListOptions) (watch.Interface, error) {
	added := min(len(j.Later), recordsInWatch+1)
	j.Add(j.Later[:added]...)
	j.Later = j.Later[added:]
	found, err := j.find(namespace, options.FieldSelector, options.ResourceVersion)
	if err != nil {
		return nil, err
	}
	stream := watch.NewFakeWithChanSize(recordsInWatch+1, false)
	defer stream.Stop()
	for i := range min(len(found), recordsInWatch) {
		stream.Add(&found[i])
	}
	if len(found) <= recordsInWatch {
		stream.Action(watch.Bookmark, &v1alpha1.JournalRecord{ObjectMeta: metav1.ObjectMeta{ResourceVersion: strconv.Itoa(len(j.records))}})
	} else if j.requests%2 == 0 {
		stream.Error(&apierrors.NewServiceUnavailable("the stream broke").ErrStatus)
	}
	return stream, nil
}

// find returns the selected records after a number.
func (j *Journal) find(namespace, selector, after string) ([]v1alpha1.JournalRecord, error) {
	if j.requests++; j.FailEvery > 0 && j.requests%j.FailEvery == 0 {
		return nil, apierrors.NewServiceUnavailable("the database is away")
	}
	number, err := strconv.Atoi(cmp.Or(after, strconv.Itoa(j.Trimmed)))
	if err != nil || number < j.Trimmed || number > len(j.records) {
		return nil, apierrors.NewResourceExpired("the records after " + after + " are deleted")
	}
	terms := fields.ParseSelectorOrDie(selector).Requirements()
	var found []v1alpha1.JournalRecord
	for _, record := range j.records[number:] {
		differs := func(term fields.Requirement) bool { return !matches(&record, term) }
		if (namespace == "" || record.Namespace == namespace) && !slices.ContainsFunc(terms, differs) {
			found = append(found, record)
		}
	}
	return found, nil
}

func matches(record *v1alpha1.JournalRecord, term fields.Requirement) bool {
	if term.Field == v1alpha1.RecordSinceField || term.Field == v1alpha1.RecordBeforeField {
		at, err := time.Parse(time.RFC3339, term.Value)
		return err == nil && record.OccurredAt.Time.Before(at) == (term.Field == v1alpha1.RecordBeforeField)
	}
	values := map[string]string{
		v1alpha1.RecordTypeField: string(record.Type), v1alpha1.RecordUnitField: record.Unit,
		v1alpha1.RecordRunField: record.RunID, v1alpha1.RecordActorField: record.Actor,
	}
	if object := record.Object; object != nil {
		values[v1alpha1.RecordKindField] = object.Kind
		values[v1alpha1.RecordNameField] = object.Name
	}
	ofUnit := record.Unit != "" && term.Field == v1alpha1.RecordUnitField
	return (record.Type == v1alpha1.RecordGap && !ofUnit) || values[term.Field] == term.Value
}
