package config

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// Req: F-11
func TestReadBackComparesAllDigits(t *testing.T) {
	for _, c := range []struct {
		sent, reported any
		same           bool
	}{
		{25.1, float64(float32(25.1)), true},
		{25.123456789, 25.123457, true},
		{0.3, 0.30000000000000004, true},
		{int64(0), 0.0, true},
		{25.1, 25.1000001, false},
		{100000000.0, 100000001.0, false},
		{4e15, 4e15 + 1, false},
		{0.0, 1e300, false},
		{int64(1 << 53), int64(1<<53 + 1), false},
	} {
		assert.Equal(t, c.same, SameRaw(c.sent, c.reported), "%v and %v", c.sent, c.reported)
	}
}

// Req: E-09
func TestRoundedValueIsNotLost(t *testing.T) {
	random := rand.New(rand.NewPCG(53, 1))
	plain := newTag(&plantconfig.Tag{}, nil)
	for range 10000 {
		value := math.Pow(10, 6*random.Float64()+0.5) * float64(1-2*random.IntN(2))
		written := strconv.FormatFloat(value, 'f', -1, 64)
		digits := math.Pow10(random.IntN(4))
		for name, shown := range map[string]any{
			"a REAL":          float32(value),
			"fewer decimals":  math.Round(value*digits) / digits,
			"a converter":     value * (1 + (random.Float64()-0.5)/1024),
			"REAL and digits": float32(math.Round(value*digits) / digits),
		} {
			require.True(t, plain.Shows(shown, written), "%s: wrote %s, shows %v", name, written, shown)
		}
		for _, shown := range []float64{0, -value, value * 2, value + math.Copysign(1.1, value) + value/100} {
			require.False(t, plain.Shows(shown, written), "wrote %s, shows %v", written, shown)
		}
	}
}

// Req: E-09
func TestCodesAndSafeValuesAreNoRounding(t *testing.T) {
	output := newTag(&plantconfig.Tag{}, nil)
	output.SafeValue = new("4")
	for _, c := range []struct {
		written string
		shown   any
		same    bool
	}{
		{"20000", uint16(20000), true},
		{"20000", uint16(20001), false},
		{"0.3", 0.0, false},
		{"5.3", 5.0, true},
		{"4.3", 4.0, false},
		{"true", false, false},
		{"17.0", "17", false},
		{"5", math.NaN(), false},
		{"5", nil, false},
	} {
		assert.Equal(t, c.same, output.Shows(c.shown, c.written), "wrote %s, shows %v", c.written, c.shown)
	}
}
