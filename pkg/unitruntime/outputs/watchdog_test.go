package outputs

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: S-12
func TestWatchdogValuesStayWithinTheirType(t *testing.T) {
	for dataType, c := range map[driver.DataType]struct {
		count uint64
		want  string
	}{
		driver.Bool:   {1, "false"},
		driver.Int8:   {1<<7 - 1, "0"},
		driver.Uint8:  {1<<8 - 2, "255"},
		driver.Int16:  {1<<15 - 1, "0"},
		driver.Uint16: {1<<16 - 2, "65535"},
		driver.Int32:  {1<<31 - 2, "2147483647"},
		driver.Uint32: {1<<32 - 1, "0"},
		driver.BCD16:  {9999, "0"},
		driver.BCD32:  {99_999_999, "0"},
		driver.Int64:  {1<<63 - 1, "0"},
		driver.Uint64: {1<<64 - 1, "0"},
	} {
		assert.Equal(t, c.want, nextValue(dataType, c.count), "%s after %d", dataType, c.count)
	}
}
