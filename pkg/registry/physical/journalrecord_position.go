package physical

import (
	"fmt"
	"strconv"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// journalPosition is the content of a continue token.
type journalPosition struct {
	// The next page has records whose numbers are above after, and at most through. 0 means no bound.
	after, through int64
	// head is the resourceVersion of the first page.
	head int64
}

// String returns the token.
func (p journalPosition) String() string { return fmt.Sprintf("%d-%d-%d", p.after, p.through, p.head) }

// parsePosition reads a token. A single number selects the records after it, so that an exporter can resume without a watch.
func parsePosition(token string) (journalPosition, error) {
	var p journalPosition
	if token == "" {
		return p, nil
	}
	// A token is "AFTER" or "AFTER-THROUGH-HEAD", for example "100-0-250".
	numbers := []*int64{&p.after, &p.through, &p.head}
	parts := strings.Split(token, "-")
	ok := len(parts) == 1 || len(parts) == len(numbers)
	for i := 0; ok && i < len(parts); i++ {
		*numbers[i], ok = parseNumber(parts[i])
	}
	if !ok {
		return journalPosition{}, apierrors.NewBadRequest(
			"continue is not valid: use the value of the previous page, or the number of a record")
	}
	return p, nil
}

// parseNumber reads the number of a record. It accepts only the form that the journal writes.
// For example, it refuses "007" and "+7".
func parseNumber(text string) (int64, bool) {
	number, err := strconv.ParseInt(text, 10, 64)
	if err != nil || number < 0 {
		return number, false
	}
	return number, strconv.FormatInt(number, 10) == text
}
