package ranges

import (
	"fmt"
	"strconv"
	"strings"
)

// UnitIDs returns the Modbus unit IDs in a string like "1-32,100", in this order and each only once.
func UnitIDs(text string) ([]uint8, error) {
	var (
		ids  []uint8
		seen [256]bool
	)
	for part := range strings.SplitSeq(text, ",") {
		low, high, isRange := strings.Cut(part, "-")
		if !isRange {
			high = low
		}
		first, firstErr := strconv.ParseUint(low, 10, 8)
		last, lastErr := strconv.ParseUint(high, 10, 8)
		malformed := firstErr != nil || lastErr != nil
		if malformed || first > last {
			return nil, fmt.Errorf(`%q must be a unit id from 0 to 255, or a range such as 1-32`, shorten(part))
		}
		for id := first; id <= last; id++ {
			if !seen[id] {
				seen[id] = true
				ids = append(ids, uint8(id))
			}
		}
	}
	return ids, nil
}
