package typo

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: A-14
func TestHintFindsEachSingleTypo(t *testing.T) {
	names := []string{"tank", "pump-1", "pump-2", "fan-a", "valve-position", "mixer"}
	for _, name := range []string{"tank", "valve-position", "mixer"} {
		for i := range len(name) - 1 {
			for _, typed := range []string{
				name[:i] + name[i+1:], name[:i] + "q" + name[i:], name[:i] + "q" + name[i+1:],
				name[:i] + name[i+1:i+2] + name[i:i+1] + name[i+2:],
			} {
				assert.Equal(t, `. Did you mean "`+name+`"?`, Hint(typed, names), typed)
			}
		}
	}
	for _, other := range []string{"", "x", "pump-3", "pump-12", "fan-b", "heater"} {
		assert.Empty(t, Hint(other, names), other)
	}
}
