package driver

import "math"

const (
	// maxExactPower is the largest power of ten that a float64 has exactly, and maxPower that of a doubleDouble.
	maxExactPower = 22
	maxPower      = 2 * maxExactPower
	// doubleDoubleError is above the relative error of all operations of one scaling. Each adds about 2^-104.
	doubleDoubleError = 0x1p-96
)

// doubleDouble is a number with about 32 digits, stored as the sum of two floats (Dekker, 1971). high is the rounded number, and low the
// rounding error. Scaling uses it for each value that is read, because unlike math/big it needs no allocations.
type doubleDouble struct{ high, low float64 }

// doubleDoubleOf returns an integer exactly.
// It splits off the lowest 16 bits, so that each part fits into the 53 bits of a float64.
func doubleDoubleOf(n int64) doubleDouble { return exactSum(float64(n&^0xFFFF), float64(n&0xFFFF)) }

// exactSum returns a + b with its rounding error (Knuth's TwoSum).
func exactSum(a, b float64) doubleDouble {
	sum := a + b
	part := sum - a
	return doubleDouble{sum, (a - (sum - part)) + (b - part)}
}

func (x doubleDouble) plus(y doubleDouble) doubleDouble {
	sum := exactSum(x.high, y.high)
	return exactSum(sum.high, sum.low+x.low+y.low)
}

func (x doubleDouble) times(y doubleDouble) doubleDouble {
	// The conversion prevents the compiler from fusing the product with a later sum.
	product := float64(x.high * y.high)
	return exactSum(product, math.FMA(x.high, y.high, -product)+x.high*y.low+x.low*y.high)
}

// over returns x / y.
func (x doubleDouble) over(y doubleDouble) doubleDouble {
	quotient := x.high / y.high
	rest := x.plus(y.times(doubleDouble{high: -quotient}))
	return exactSum(quotient, rest.high/y.high)
}

// shifted returns x × 10^exponent, for an exponent from 0 to maxPower.
func (x doubleDouble) shifted(exponent int) doubleDouble {
	for ; exponent > 0; exponent -= maxExactPower {
		x = x.times(doubleDouble{high: math.Pow10(min(exponent, maxExactPower))})
	}
	return x
}
