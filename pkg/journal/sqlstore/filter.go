package sqlstore

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// This file turns a query into WHERE clauses. Each clause is written so that the database can serve it from one index. Gaps get their own
// clause, because they ignore most conditions.

// filter is the WHERE clause of a scan.
type filter struct {
	terms []string
	args  []any
}

// and returns the filter with a further term. Each ? in it stands for one argument.
func (f filter) and(term string, args ...any) filter {
	for i := range args {
		term = strings.Replace(term, "?", "$"+strconv.Itoa(len(f.args)+i+1), 1)
	}
	return filter{terms: append(slices.Clip(f.terms), term), args: append(slices.Clip(f.args), args...)}
}

// andOfGap adds a condition to the filter for gaps. The missing records might have matched any condition, so a gap is excluded only if it
// belongs to a Unit, and the condition selects another Unit or a run of another Unit.
func (f filter) andOfGap(c journal.Condition) filter {
	requiresValue := !c.Not && c.Value != ""
	switch {
	case c.Field == v1alpha1.RecordUnitField:
		// "<> c.Not" inverts the comparison for a negated condition. For a gap without a Unit the result is NULL, which counts as TRUE.
		return f.and("COALESCE((unit = ?) <> ?, TRUE)", c.Value, c.Not)
	case c.Field == v1alpha1.RecordRunField && requiresValue:
		// The subquery finds the Unit of the run. It writes "scope + 0" because the index of runs is defined on that expression.
		return f.and(`(unit IS NULL OR run = ? OR unit = (
			SELECT unit FROM journal_records other WHERE other.scope + 0 = journal_records.scope + 0 AND other.run = ? LIMIT 1))`,
			c.Value, c.Value)
	}
	return f
}

// filtersOf returns a filter for the records of each scope, and one for the gaps.
func filtersOf(query journal.Query, scopes []scope) ([]filter, error) {
	since, before := timeLimits(query)
	// Only gaps have a value in the column "ended".
	records := filter{}.and("ended IS NULL")
	if !query.Since.IsZero() || !query.Before.IsZero() {
		records = records.and("occurred >= ? AND occurred < ?", since, before)
	}
	gaps := filter{}.and("ended IS NOT NULL AND ended >= ? AND occurred < ?", since, before)
	onlyGaps := false
	inScope := "scope = ?"
	for _, condition := range query.Conditions {
		i := slices.IndexFunc(selectors(), func(s selector) bool { return s.field == condition.Field })
		if i < 0 {
			return nil, fmt.Errorf("records cannot be selected by %s", condition.Field)
		}
		switch column := selectors()[i].column; {
		case condition.Not:
			records = records.and("COALESCE("+column+", '') <> ?", condition.Value)
		case condition.Value == "":
			records = records.and(column + " IS NULL")
		default:
			records = records.and(column+" = ?", condition.Value)
			if column == "unit" || column == "run" {
				// The indexes of unit and run are defined on "scope + 0", so this spelling makes the query planner use them.
				inScope = "scope + 0 = ?"
			}
		}
		gaps = gaps.andOfGap(condition)
		onlyGaps = onlyGaps || condition == journal.Condition{Field: v1alpha1.RecordTypeField, Value: string(v1alpha1.RecordGap)}
	}

	// A query of all namespaces needs one scan of records. A query of one namespace needs one scan for each of its scopes.
	filters := []filter{records}
	if query.Namespace != "" {
		filters = nil
		ids := []string{"0"} // No scope has this ID. It keeps the SQL list from being empty.
		for _, scope := range scopes {
			filters = append(filters, records.and(inScope, scope.ID))
			ids = append(ids, strconv.FormatInt(scope.ID, 10))
		}
		// The unary plus keeps the query planner from using the index of scopes, so it uses the index of gaps.
		gaps = gaps.and("+scope IN (" + strings.Join(ids, ", ") + ")")
	}
	if onlyGaps {
		return []filter{gaps}, nil
	}
	return append(filters, gaps), nil
}
