package publish

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
)

// Req: F-11
func TestJSONNumbersHaveTheDigitsOfTags(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	for range 20_000 {
		decimal := float64(r.Int64()>>r.IntN(64)) / math.Pow10(r.IntN(6))
		for _, number := range []float64{decimal, -decimal, math.Nextafter(decimal, 1)} {
			require.Equal(t, reading.FormatReal(number, 64), string(appendDouble(nil, number)))
		}
	}
}
