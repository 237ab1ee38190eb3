package object

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/clock"
)

// Column is one column of a kind's table.
type Column[T any] struct {
	// Name is the heading of the column.
	Name string
	// Description explains the column to API clients.
	Description string
	// Wide columns are shown only with -o wide.
	Wide bool
	// Type is an OpenAPI type: string by default, or integer.
	Type string
	// Cell returns the value. "" and nil are printed as <none>.
	Cell func(T) any
}

// Table prints objects of one type. Without -o wide, the columns up to the age should fit into 120 characters.
type Table[T metav1.Object] struct {
	// Columns are the columns between name and age.
	Columns []Column[T]
	// Texts follow the age, so that a long text moves no short column off the screen. All but one must be Wide.
	Texts []Column[T]
	// Clock is used to compute ages.
	Clock clock.PassiveClock
}

// ConvertToTable converts an object or a list to a table.
func (t Table[T]) ConvertToTable(_ context.Context, obj, options runtime.Object) (*metav1.Table, error) {
	table := &metav1.Table{}
	if list, err := meta.ListAccessor(obj); err == nil {
		table.ResourceVersion = list.GetResourceVersion()
		table.Continue = list.GetContinue()
		table.RemainingItemCount = list.GetRemainingItemCount()
	} else if single, err := meta.CommonAccessor(obj); err == nil {
		table.ResourceVersion = single.GetResourceVersion()
	}
	if wanted, ok := options.(*metav1.TableOptions); !ok || !wanted.NoHeaders {
		table.ColumnDefinitions = t.definitions()
	}
	row := func(item runtime.Object) error {
		typed, ok := item.(T)
		if !ok {
			return &notPrintableError{fmt.Sprintf("%T", item)}
		}
		table.Rows = append(table.Rows, metav1.TableRow{
			Cells:  t.cells(typed),
			Object: runtime.RawExtension{Object: item},
		})
		return nil
	}
	if meta.IsListType(obj) {
		return table, meta.EachListItem(obj, row)
	}
	return table, row(obj)
}

func (t Table[T]) columnsAfterName() []Column[T] {
	age := Column[T]{
		Name:        "Age",
		Description: metav1.ObjectMeta{}.SwaggerDoc()["creationTimestamp"],
		Cell:        func(obj T) any { return t.Since(obj.GetCreationTimestamp()) },
	}
	return slices.Concat(t.Columns, []Column[T]{age}, t.Texts)
}

func (t Table[T]) definitions() []metav1.TableColumnDefinition {
	definitions := []metav1.TableColumnDefinition{
		{Name: "Name", Type: "string", Format: "name", Description: metav1.ObjectMeta{}.SwaggerDoc()["name"]},
	}
	for _, column := range t.columnsAfterName() {
		definition := metav1.TableColumnDefinition{Name: column.Name, Type: cmp.Or(column.Type, "string"), Description: column.Description}
		if column.Wide {
			definition.Priority = 1
		}
		definitions = append(definitions, definition)
	}
	return definitions
}

func (t Table[T]) cells(obj T) []any {
	cells := []any{obj.GetName()}
	for _, column := range t.columnsAfterName() {
		cell := column.Cell(obj)
		if cell == nil || cell == "" {
			cell = "<none>"
		}
		cells = append(cells, cell)
	}
	return cells
}

// Since formats the time since then as kubectl does, for example "5m", or <unknown> if then is not set.
func (t Table[T]) Since(at metav1.Time) string {
	if at.IsZero() {
		return "<unknown>"
	}
	return duration.HumanDuration(t.Clock.Since(at.Time))
}

// SinceIfSet is Since for an optional time. It returns "" for nil.
func (t Table[T]) SinceIfSet(at *metav1.Time) string {
	if at == nil {
		return ""
	}
	return t.Since(*at)
}

type notPrintableError struct{ kind string }

func (e *notPrintableError) Error() string {
	return fmt.Sprintf("objects of type %s have no table", e.kind)
}

// Status returns 406, because the client requested a table.
func (e *notPrintableError) Status() metav1.Status {
	return metav1.Status{Status: metav1.StatusFailure, Code: 406, Reason: metav1.StatusReasonNotAcceptable, Message: e.Error()}
}
