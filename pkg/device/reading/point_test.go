package reading

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

func TestOnlyPointsReadAlikeShareBatch(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Point)
		shared bool
	}{
		"equal":                {func(*Point) {}, true},
		"scaling":              {func(p *Point) { p.Scaling = driver.NewScaling(2, 0) }, true},
		"address":              {func(p *Point) { p.Channel.Address = "holding:9" }, false},
		"data type":            {func(p *Point) { p.Channel.DataType = driver.Int16 }, false},
		"no value":             {func(p *Point) { p.NoValue = []string{"0"} }, false},
		"exponent":             {func(p *Point) { p.Exponent.Address = "holding:9" }, false},
		"no value of exponent": {func(p *Point) { p.ExponentNoValue = []string{"0"} }, false},
		"whole":                {func(p *Point) { p.Whole.Address = "holding:9" }, false},
		"no value of whole":    {func(p *Point) { p.WholeNoValue = []string{"0"} }, false},
	} {
		common := &Point{Channel: driver.Channel{Address: "holding:0"}}
		first := Point{Channel: driver.Channel{Address: "holding:1"}}
		second := first
		c.change(&second)
		var batches Batches
		a := batches.Of([]*Point{common, &first})
		b := batches.Of([]*Point{common, &second})
		assert.Equal(t, c.shared, &a.Channels[0] == &b.Channels[0], name)
	}
}
