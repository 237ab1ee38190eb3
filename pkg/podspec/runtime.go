package podspec

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// UnitAnnotation has the name of the Unit, which may be too long for a label.
const UnitAnnotation = "fieldplane.dev/unit"

// UnitUIDLabel has the UID of the Unit. The PodDisruptionBudget of its runtime selects by it.
const UnitUIDLabel = "fieldplane.dev/unit-uid"

const (
	// runtimePrefix begins the name of the first runtime of a Unit, standbyPrefix the names of all later ones. With one prefix another
	// Unit could take the name of a later runtime.
	runtimePrefix = "unit-runtime-"
	standbyPrefix = "unit-takeover-"
	// maxReadable is the length of the readable part of the name. Names of pods have at most 253 characters.
	maxReadable = 200
	// hashDigits is the number of hex digits that replace the rest of a long name.
	hashDigits = 10
)

// RuntimeName returns the name of the pod and ConfigMap of a Unit's runtime. It is unique: a shortened name is longer than any full
// name.
func RuntimeName(unit string) string {
	if len(unit) <= maxReadable {
		return runtimePrefix + unit
	}
	// A part of a DNS name must not end with "-" or ".". Replace these characters with zeros, which keeps the length.
	readable := strings.TrimRight(unit[:maxReadable], "-.")
	readable += strings.Repeat("0", maxReadable-len(readable))
	sum := sha256.Sum256([]byte(unit))
	return runtimePrefix + readable + "-" + hex.EncodeToString(sum[:])[:hashDigits]
}

// StandbyName returns the name of the pod that replaces another one. The replaced pod may still exist.
func StandbyName(unit string, replaced types.UID) string {
	sum := sha256.Sum256([]byte(replaced))
	return standbyBase(unit) + hex.EncodeToString(sum[:])[:hashDigits]
}

func standbyBase(unit string) string {
	return standbyPrefix + strings.TrimPrefix(RuntimeName(unit), runtimePrefix) + "-"
}

// isRuntimeName reports whether a name is that of a Unit's first runtime, or of a later one.
func isRuntimeName(name, unit string) bool {
	if name == RuntimeName(unit) {
		return true
	}
	hash, found := strings.CutPrefix(name, standbyBase(unit))
	return found && len(hash) == hashDigits
}

// UnitOf returns the name of the Unit that an object was created for, and false for other objects.
func UnitOf(object metav1.Object) (unit string, ours bool) {
	unit = object.GetAnnotations()[UnitAnnotation]
	marked := IsOurs(object, Unit) && unit != ""
	return unit, marked && isRuntimeName(object.GetName(), unit)
}
