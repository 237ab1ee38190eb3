package conditions

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

func TestCompareChecksValueAndType(t *testing.T) {
	for name, c := range map[string]struct {
		comparison        string
		value             any
		matches, typeFits bool
	}{
		"above":                {`"above":90`, 90.5, true, true},
		"at the upper limit":   {`"above":90`, 90.0, false, true},
		"below":                {`"below":90`, 89.5, true, true},
		"at the lower limit":   {`"below":90`, 90.0, false, true},
		"string with a limit":  {`"above":90`, "high", false, false},
		"unresolved parameter": {`"aboveParameter":"size"`, 95.0, false, false},
		"listed number":        {`"in":["1","2.0","3"]`, int16(2), true, true},
		"unlisted number":      {`"in":["1","3"]`, int16(2), false, true},
		"number with a word":   {`"in":["open"]`, int16(0), false, false},
		"equal bool":           {`"in":["TRUE"]`, true, true, true},
		"other bool":           {`"in":["true"]`, false, false, true},
		"padded string":        {`"in":["open"]`, "open  ", true, true},
		"equal large integer":  {`"in":["9007199254740993"]`, int64(1<<53 + 1), true, true},
		"other large integer":  {`"in":["9007199254740992"]`, int64(1<<53 + 1), false, true},
	} {
		value, _ := reading.ValueOf(c.value, driver.Scaling{})
		require.True(t, value.Exists(), name)
		matches, typeFits := Compare(parseCondition(t, c.comparison).Comparisons()[0], value, 90)
		assert.Equal(t, c.matches, matches, name)
		assert.Equal(t, c.typeFits, typeFits, name)
	}
}
