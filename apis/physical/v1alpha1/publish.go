package v1alpha1

import "k8s.io/apimachinery/pkg/api/resource"

// ValidPublishQueueSize reports whether a size is from 1Mi to 256Mi.
func ValidPublishQueueSize(size *resource.Quantity) bool {
	// An exact comparison would compute all digits of a size such as 1e1000000000.
	bytes := size.AsApproximateFloat64()
	return bytes >= 1<<20 && bytes <= 256<<20
}
