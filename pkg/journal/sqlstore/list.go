package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// This file reads a page of records. The head is the highest record number so far. A scope has the records of one namespace. A span is a
// block of consecutive numbers with its range of times. A gap is a record that marks missing records.

// maxPageBytes ends a page of large records early.
const maxPageBytes = 2 << 20

// row is a stored record that is not decoded yet.
type row struct {
	number, scope, occurred int64
	body                    []byte
}

// numberRange has the numbers from first to last.
type numberRange struct{ first, last int64 }

// List implements journal.Store.
func (s *Store) List(ctx context.Context, query journal.Query) (page journal.Page, err error) {
	err = s.use(ctx, func(c *connections) error {
		page, err = s.list(ctx, c.readers, query)
		return err
	})
	return page, err
}

func (s *Store) list(ctx context.Context, db querier, query journal.Query) (journal.Page, error) {
	current, err := readState(ctx, db)
	if err != nil {
		return journal.Page{}, err
	}
	if err := checkLost(ctx, db, query, current.head); err != nil {
		return journal.Page{}, err
	}
	scopes, err := s.visibleScopes(ctx, db, query)
	if err != nil {
		return journal.Page{}, err
	}
	search := newSearch(query, current.head)
	if err := search.run(ctx, db, scopes); err != nil {
		return journal.Page{}, err
	}
	// This check comes last, so that it also finds deletions during the search.
	if err := checkTrimmed(ctx, db, query, scopes); err != nil {
		return journal.Page{}, err
	}
	page := journal.Page{Head: current.head, More: search.more}
	for _, row := range search.rows {
		i, found := slices.BinarySearchFunc(scopes, row.scope, func(s scope, id int64) int { return cmp.Compare(s.ID, id) })
		if !found {
			return journal.Page{}, fmt.Errorf("record %d belongs to no namespace: the database of the journal was changed", row.number)
		}
		page.Entries = append(page.Entries, journal.Entry{JournalRecord: row.decode(scopes[i].Name), NamespaceUID: scopes[i].UID})
	}
	return page, nil
}

// decode returns the record, or a gap if its body is damaged.
func (r row) decode(namespace string) *v1alpha1.JournalRecord {
	entry, intact := decode(r.body)
	record := entry.JournalRecord
	if !intact {
		at := time.UnixMicro(r.occurred)
		record = journal.NewGap(v1alpha1.ActionLost, at, at, "The record with this number is damaged.")
	}
	record.Namespace = namespace
	record.Name = strconv.FormatInt(r.number, 10)
	record.ResourceVersion = record.Name
	record.CreationTimestamp.Time = record.RecordedAt.Truncate(time.Second)
	return record
}

// visibleScopes returns the scopes that a query may read: those of its namespace, and the one for records without a namespace. After a
// restore, it first assigns the restored scopes with that name to the namespace: see adopt.go.
func (s *Store) visibleScopes(ctx context.Context, db querier, query journal.Query) ([]scope, error) {
	switch {
	case query.Namespace == "":
		return readScopes(ctx, db, `TRUE`)
	case query.NamespaceUID == "":
		return readScopes(ctx, db, `name = ''`)
	}
	const visible = `name IN ('', $1) AND (name = '' OR uid = $2 OR adoptable)`
	scopes, err := readScopes(ctx, db, visible, query.Namespace, string(query.NamespaceUID))
	if err != nil || !slices.ContainsFunc(scopes, func(s scope) bool { return s.adoptable }) {
		return scopes, err
	}
	err = s.write(ctx, func(tx *sql.Tx, _ *state) error {
		return claimScopes(ctx, tx, namespace{query.Namespace, query.NamespaceUID})
	})
	if err != nil {
		return nil, err
	}
	return readScopes(ctx, db, visible, query.Namespace, string(query.NamespaceUID))
}

// checkLost returns ErrExpired if a cursor of the query points into records that the database has lost.
func checkLost(ctx context.Context, db querier, query journal.Query, head int64) error {
	for _, cursor := range []int64{query.After, query.Through} {
		if cursor == 0 {
			continue
		}
		// journal_jumps has the ranges of numbers that were skipped after a loss. A cursor in such a range is valid only if a restore has
		// brought its record back. Look at two numbers, because a cursor is the number of a record, or one less.
		var skipped bool
		err := db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM journal_jumps WHERE former_head < $1 AND $1 < next_head)
			AND NOT EXISTS (SELECT 1 FROM journal_records WHERE number IN ($1, $1 + 1))`, cursor).Scan(&skipped)
		if err != nil {
			return err
		}
		outOfRange := cursor > head || cursor < 0
		if skipped || outOfRange {
			return fmt.Errorf("%w: the journal has no position %d, for example because it was restored", journal.ErrExpired, cursor)
		}
	}
	return nil
}

// checkTrimmed returns ErrExpired if retention has deleted records that the reader has not got yet.
func checkTrimmed(ctx context.Context, db querier, query journal.Query, visible []scope) error {
	if query.After == 0 || query.NewestFirst {
		return nil
	}
	// The column trimmed is the highest deleted number of a scope, and trimmed_head is the head at that deletion. So this finds deletions
	// that are ahead of the reader's position (After), and happened after its first page (Through).
	trimmed, err := readScopes(ctx, db, `trimmed > $1 AND trimmed_head > $2`, query.After, query.Through)
	for _, candidate := range trimmed {
		if slices.ContainsFunc(visible, func(s scope) bool { return s.ID == candidate.ID }) {
			return fmt.Errorf("%w: records after %d are deleted because of their age or the size limit", journal.ErrExpired, query.After)
		}
	}
	return err
}

// search collects the rows of a page. It merges several scans. Each scan follows one index.
type search struct {
	query journal.Query
	limit int
	// numbers is the range that can still contribute to the page.
	numbers numberRange
	rows    []row
	more    bool
}

func newSearch(query journal.Query, head int64) *search {
	limit := min(query.Limit, journal.MaxLimit)
	if limit <= 0 {
		limit = journal.DefaultLimit
	}
	return &search{query: query, limit: limit, numbers: numberRange{first: query.After + 1, last: cmp.Or(query.Through, head)}}
}

func (s *search) run(ctx context.Context, db querier, scopes []scope) error {
	if s.numbers.first > s.numbers.last {
		return nil
	}
	ranges, err := s.rangesOfTime(ctx, db)
	if err != nil {
		return err
	}
	filters, err := filtersOf(s.query, scopes)
	if err != nil {
		return err
	}
	for _, filter := range filters {
		for _, numbers := range ranges {
			if err := s.scan(ctx, db, filter, numbers); err != nil {
				return err
			}
		}
	}
	return nil
}

// rangesOfTime returns the ranges that may have records of the query's time, in the order of the query.
func (s *search) rangesOfTime(ctx context.Context, db querier) ([]numberRange, error) {
	if s.query.Since.IsZero() && s.query.Before.IsZero() {
		return []numberRange{s.numbers}, nil
	}
	since, before := timeLimits(s.query)
	// The unary plus keeps the query planner from using the primary key, so it uses the index of times.
	spans, err := selectAll(ctx, db, func(span *int64) []any { return []any{span} },
		`SELECT span FROM journal_spans WHERE latest >= $1 AND earliest < $2 AND +span BETWEEN $3 AND $4`,
		since, before, s.numbers.first/spanNumbers, s.numbers.last/spanNumbers)
	slices.Sort(spans)
	// Join consecutive spans into one range: the spans 3, 4 and 7 give one range for 3 and 4, and one for 7.
	var ranges []numberRange
	for i, span := range spans {
		if i == 0 || spans[i-1] != span-1 {
			ranges = append(ranges, numberRange{first: span * spanNumbers})
		}
		ranges[len(ranges)-1].last = (span+1)*spanNumbers - 1
	}
	if s.query.NewestFirst {
		slices.Reverse(ranges)
	}
	return ranges, err
}

func timeLimits(query journal.Query) (since, before int64) {
	since, before = math.MinInt64, math.MaxInt64
	if !query.Since.IsZero() {
		since = query.Since.UnixMicro()
	}
	if !query.Before.IsZero() {
		before = query.Before.UnixMicro()
	}
	return since, before
}

// scan adds the matching rows of a range to the page.
func (s *search) scan(ctx context.Context, db querier, f filter, numbers numberRange) error {
	first, last := max(numbers.first, s.numbers.first), min(numbers.last, s.numbers.last)
	if first > last {
		return nil
	}
	statement, args := s.statement(f, numberRange{first, last})
	rows, err := db.QueryContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for bytes := 0; rows.Next(); {
		var r row
		if err := rows.Scan(&r.number, &r.scope, &r.occurred, &r.body); err != nil {
			return err
		}
		s.rows = append(s.rows, r)
		// Check the size before this row is counted. That keeps one row too many, from which cut learns that another page follows.
		if bytes >= maxPageBytes {
			break
		}
		bytes += len(r.body)
	}
	s.cut()
	return rows.Err()
}

func (s *search) statement(f filter, numbers numberRange) (string, []any) {
	order := "number"
	if s.query.NewestFirst {
		order = "number DESC"
	}
	f = f.and("number >= ? AND number <= ?", numbers.first, numbers.last)
	// Select one row more than the limit, to learn whether another page follows.
	return fmt.Sprintf(`SELECT number, scope, occurred, body FROM journal_records WHERE %s ORDER BY %s LIMIT %d`,
		strings.Join(f.terms, " AND "), order, s.limit+1), f.args
}

// cut sorts the rows and drops those that do not fit. Further scans then need to look only before the first dropped row.
func (s *search) cut() {
	slices.SortFunc(s.rows, func(a, b row) int { return cmp.Compare(a.number, b.number) })
	if s.query.NewestFirst {
		slices.Reverse(s.rows)
	}
	bytes := 0
	for i, r := range s.rows {
		if i < s.limit && bytes < maxPageBytes {
			bytes += len(r.body)
			continue
		}
		s.rows = s.rows[:i]
		s.more = true
		if s.query.NewestFirst {
			s.numbers.first = r.number + 1
		} else {
			s.numbers.last = r.number - 1
		}
		return
	}
}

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

	// A query of all namespaces needs one scan of records. A query of one namespace needs one for each of its scopes.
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
