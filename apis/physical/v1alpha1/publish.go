package v1alpha1

import (
	"strconv"
	"strings"
)

// maxPublishQueueMiB is the largest queueSize.
const maxPublishQueueMiB = 256

// PublishQueueBytes returns a queueSize in bytes, or 0 if it is not a whole number of Mi from 1Mi to 256Mi.
func PublishQueueBytes(size string) int64 {
	// Parse by hand instead of using resource.Quantity, whose parser would spend a very long time on a value such as 1e-2000000000.
	number, hasUnit := strings.CutSuffix(size, "Mi")
	mebibytes, err := strconv.ParseUint(number, 10, 16)
	wellFormed := hasUnit && err == nil
	if !wellFormed || mebibytes > maxPublishQueueMiB {
		return 0
	}
	return int64(mebibytes) << 20
}
