package driver

import (
	"bytes"
	"math"
	"math/big"
	"strconv"
)

// A float64 cannot hold a decimal such as 0.1 exactly. This file recovers the decimal or fraction that a user means by a float, so that
// Scaling turns the raw value 3 with the factor 0.1 into 0.3, and not into 0.30000000000000004.

const (
	// A factor or offset with up to nine significant digits counts as an exact decimal. A longer one is taken for the result of a division,
	// and coefficientOf looks for the fraction behind it.
	decimalLimit = 1e9
	// fractionLimit limits numerator × denominator of a recognized fraction. Larger fractions would match by chance.
	fractionLimit = 1e12
)

// number is exactly numerator / denominator × 10^exponent.
type number struct {
	numerator, denominator int64
	exponent               int
}

// decimalOf returns the shortest decimal that identifies a finite float of 32 or 64 bits.
func decimalOf(f float64, bits int) number {
	var buffer [32]byte
	// For example, 21.5 is printed as 2.15e+01, and becomes 215 × 10^-1.
	text := strconv.AppendFloat(buffer[:0], math.Abs(f), 'e', -1, bits)
	end := bytes.IndexByte(text, 'e')
	exponent, _ := strconv.Atoi(string(text[end+1:]))
	// Each digit lowers the exponent by one. Begin one higher, because the first digit stands before the point.
	n := number{denominator: 1, exponent: exponent + 1}
	for _, digit := range text[:end] {
		if digit != '.' {
			n.numerator = n.numerator*10 + int64(digit-'0')
			n.exponent--
		}
	}
	if f < 0 {
		n.numerator = -n.numerator
	}
	return n
}

// coefficientOf returns the number that a finite factor or offset means: 0.1 is a tenth, and 0.003616898148148148 is 100 / 27648.
func coefficientOf(f float64) number {
	decimal := decimalOf(f, 64)
	if decimal.short() {
		return decimal
	}
	// Expand f as a continued fraction: take its whole part, invert the rest, and repeat. Each round gives a closer fraction p/q. For
	// 0.428571..., the whole parts are 0, 2, 3, and the fractions are 0/1, 1/2, 3/7. Stop at the first one that equals f as a float. The
	// two start values are those of the standard recurrence, and are never divided.
	type fraction struct{ p, q float64 }
	previous := fraction{0, 1}
	current := fraction{1, 0}
	for rest := math.Abs(f); ; rest = 1 / (rest - math.Floor(rest)) {
		whole := math.Floor(rest)
		next := fraction{whole*current.p + previous.p, whole*current.q + previous.q}
		if whole > fractionLimit || next.p*next.q > fractionLimit {
			return decimal
		}
		if next.p/next.q == math.Abs(f) {
			return number{numerator: int64(math.Copysign(next.p, f)), denominator: int64(next.q)}
		}
		previous = current
		current = next
	}
}

// short reports whether n is a decimal with few digits.
func (n number) short() bool {
	return n.denominator == 1 && max(n.numerator, -n.numerator) < decimalLimit
}

func (n number) rat() *big.Rat { return shifted(big.NewRat(n.numerator, n.denominator), n.exponent) }

// shifted returns r × 10^exponent.
func shifted(r *big.Rat, exponent int) *big.Rat {
	power := new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(exponent, -exponent))), nil))
	if exponent < 0 {
		return power.Quo(r, power)
	}
	return power.Mul(r, power)
}

// parseExact returns all digits of a string. nearest is the finite float64 of the same text.
func parseExact(text string, nearest float64) *big.Rat {
	// Skip the exact parsing if the float is 0, because a string such as 1e-999999 would take very long.
	if nearest != 0 {
		if exact, ok := new(big.Rat).SetString(text); ok {
			return exact
		}
	}
	return decimalOf(nearest, 64).rat()
}

// Widen returns a float32 with the digits that users see: 21.1, not 21.100000381469727.
func Widen(f float32) float64 {
	wide := float64(f)
	const exactIntegers = 1 << 24 // a float32 has every integer below this one
	if wide == math.Trunc(wide) && math.Abs(wide) < exactIntegers {
		return wide
	}
	var buffer [32]byte
	// The text of a number is always valid.
	digits, _ := strconv.ParseFloat(string(strconv.AppendFloat(buffer[:0], wide, 'e', -1, 32)), 64)
	return digits
}
