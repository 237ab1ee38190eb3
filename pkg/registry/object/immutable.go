package object

import (
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// explainImmutable replaces the generated errors about our immutable fields. They report the value null, and have no advice.
func explainImmutable(errs field.ErrorList) {
	for _, err := range errs {
		if advice, ok := immutableAdvice[err.Field]; ok && err.Origin == "immutable" {
			err.Type = field.ErrorTypeForbidden
			err.Detail = "is immutable: " + advice
		}
	}
}

// immutableAdvice is what to do instead of changing a field. A test requires an entry for each field with the marker.
var immutableAdvice = map[string]string{
	"spec.secretsRef": "the machines trust only these secrets. For other secrets, create another TalosCluster",
	"spec.clusterRef": "erase the machine if it is installed, delete this TalosMachine, and let the other cluster discover it",
	"spec.identity":   "for other hardware, run: kubectl fieldplane machine replace NAME --with NEW",
}
